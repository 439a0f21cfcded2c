import type { Random } from '@coterie/raft';
import type { BootstrapRecord, OutcomeVote, Proposal } from '../data-dir/bootstrap-record.js';
import { drawUid } from '../data-dir/identity.js';
import type { Announcement } from './announcement.js';
import { nextRound, nextVote, outcomeOf } from './outcome.js';

/** The dependencies of a {@link Bootstrap}. */
export interface BootstrapHost {
  readonly incarnation: string;
  readonly random: Random;
  now(): number;
  /** Durable when it returns. */
  persist(record: BootstrapRecord): void;
}

/** What a peer knows of the others. */
export interface BootstrapView {
  /** The last announcement of every other discovered peer. */
  readonly others: readonly Announcement[];
  /** The founders that this peer would choose. Undefined unless every discovered peer answers and is empty. */
  readonly founders: readonly Announcement[] | undefined;
}

/** A proposal that makes no progress is challenged after one to two times this long. */
export const patienceMs = 3000;
/** The wait grows with each failed attempt, up to this factor, so that slow peers finish in the end. */
const patienceFactorMax = 10;

/**
 * Bootstraps a cluster from discovered peers, whose views may differ and change.
 *
 * 1. Each peer chooses founders once every peer in its view has answered and is empty.
 * 2. When all have made the same choice, the first founder proposes it, with a new cluster uid.
 * 3. Every peer in the view, founder or not, durably promises to support that proposal and no other.
 * 4. When all have promised, the proposer votes to commit. The proposal is committed once a majority of its founders
 *    has accepted that vote. The founders then become members, and the other peers join them.
 *
 * **Safety.** Two proposals that share a peer are never both committed.
 *
 * - A commit originates only in step 4, so every peer in the proposer's view had promised.
 * - A peer holds one promise, and drops it only on proof that the founders have durably withdrawn the proposal.
 * - A withdrawn proposal is never committed. There are three ways to withdraw one. The proposer drops it before it has
 *   voted, so step 4 never happens. A founder leaves the epoch that the proposal names without having promised, so
 *   step 4 lacks its promise. Or a majority of founders decides so, by Paxos, which yields only one outcome.
 * - Each of these ends with a founder in a later epoch and without the promise. That is the proof that others see.
 *
 * A peer that promised to a committed proposal therefore keeps that promise until it is a member, and members give
 * none. With the views {a,b,c,d} and {d,e,f,g} and three founders, d supports only one of {a,b,c} and {d,e,f}, although
 * the two sets are disjoint. Every fact used here stays true once announced, so late, repeated and reordered
 * announcements are harmless, and timeouts affect only progress.
 *
 * The argument needs one shared peer that keeps its disk. Views that share none can bootstrap twice.
 *
 * **Progress.** If a minority of founders crashes, is wiped or disappears, the proposer included, the others still
 * reach an outcome. If a majority is lost after all have promised, it may have acknowledged writes. The remaining peers
 * then wait for an operator, as after any loss of quorum.
 */
export class Bootstrap {
  readonly #host: BootstrapHost;
  #record: BootstrapRecord;
  #committed: Proposal | undefined;
  /** When this peer stops waiting for the proposal that concerns it. */
  #deadlineMs: number | undefined;

  constructor(host: BootstrapHost, record: BootstrapRecord = { epoch: 0 }) {
    this.#host = host;
    this.#record = record;
  }

  get record(): BootstrapRecord {
    return this.#record;
  }

  /** The proposal that this peer is a founder of, once it is known to be committed. */
  get committed(): Proposal | undefined {
    return this.#committed;
  }

  /** A cluster exists. From now on this directory only joins, even after a restart. */
  sawCluster(uid: number): void {
    const { promise, existing } = this.#record;
    if (promise?.uid === uid && this.#placeIn(promise) >= 0) this.#committed = promise;
    else if (existing === undefined) this.#save({ ...this.#record, existing: uid });
  }

  /** Takes the next step that the view allows. */
  step(view: BootstrapView): void {
    const { promise, existing } = this.#record;
    if (this.#committed !== undefined || existing !== undefined) return;
    if (promise === undefined) this.#stepUnbound(view);
    else if (!this.#settle(promise, view)) this.#vote(promise, view);
  }

  /** Whether the promise may be dropped, so that this peer can support another set of founders. */
  isReleased(promise: Proposal, view: BootstrapView): boolean {
    return this.#outcomeOf(promise, view) === 'withdrawn';
  }

  #stepUnbound(view: BootstrapView): void {
    const { epoch } = this.#record;
    const [proposer] = view.founders ?? [];
    const offer = proposer?.promise;
    if (proposer?.incarnation === this.#host.incarnation && this.#allAgree(view)) {
      const founders = view.founders!.map(({ name, url, incarnation, epoch }) => ({ name, url, incarnation, epoch }));
      this.#promise({ uid: drawUid(this.#host.random), founders: founders.with(0, { ...founders[0]!, epoch }) });
    } else if (offer !== undefined && this.#isAcceptable(offer, view)) {
      this.#promise(offer);
    } else if (!view.others.some(({ promise }) => promise !== undefined && this.#awaitsThisFounder(promise))) {
      this.#deadlineMs = undefined;
    } else if (this.#isOverdue()) {
      // Others are bound to a proposal that this founder does not support. Leaving the epoch releases them.
      this.#nextEpoch();
    }
  }

  #allAgree({ others, founders = [] }: BootstrapView): boolean {
    return others.every(({ promise, choice }) => promise === undefined && isSame(choice, founders));
  }

  #isAcceptable(offer: Proposal, view: BootstrapView): boolean {
    if (!isSame(incarnationsOf(offer), view.founders ?? []) || this.isReleased(offer, view)) return false;
    return this.#placeIn(offer) < 0 || this.#awaitsThisFounder(offer);
  }

  #awaitsThisFounder(proposal: Proposal): boolean {
    return proposal.founders[this.#placeIn(proposal)]?.epoch === this.#record.epoch;
  }

  /** Acts on the proposal's outcome. @returns whether there is one */
  #settle(promise: Proposal, view: BootstrapView): boolean {
    if (this.#outcomeOf(promise, view) === 'committed') this.sawCluster(promise.uid);
    else if (this.isReleased(promise, view)) this.#nextEpoch();
    else return false;
    return true;
  }

  #vote(promise: Proposal, view: BootstrapView): void {
    const own = this.#record.vote;
    if (own === undefined) return;
    const place = this.#placeIn(promise);
    let vote: OutcomeVote;
    if (place === 0 && own.accepted === undefined) {
      const unchanged = isSame(incarnationsOf(promise), view.founders ?? []);
      if (own.round > 0 || (view.founders !== undefined && !unchanged) || this.#isOverdue()) {
        this.#nextEpoch();
        return;
      }
      if (!unchanged || view.others.some((peer) => peer.promise?.uid !== promise.uid)) return;
      vote = { round: 0, accepted: { round: 0, commit: true } };
    } else {
      vote = nextVote(promise, place, own, view.others);
      if (vote === own && this.#isOverdue()) vote = nextRound(promise, place, own);
      if (vote === own) return;
    }
    this.#save({ ...this.#record, vote });
    this.#settle(promise, view);
  }

  #outcomeOf(proposal: Proposal, { others }: BootstrapView): ReturnType<typeof outcomeOf> {
    const self = { name: '', url: '', incarnation: this.#host.incarnation, ...this.#record };
    return outcomeOf(proposal, [self, ...others]);
  }

  #placeIn({ founders }: Proposal): number {
    return founders.findIndex(({ incarnation }) => incarnation === this.#host.incarnation);
  }

  /** The wait starts at the first call after a change. It is random, so that founders do not keep outbidding. */
  #isOverdue(): boolean {
    const nowMs = this.#host.now();
    const { epoch, promise, vote } = this.#record;
    const attempts = Math.floor(epoch / 2) + Math.floor((vote?.round ?? 0) / (promise?.founders.length ?? 1));
    const waitMs = patienceMs * Math.min(patienceFactorMax, 1 + attempts);
    this.#deadlineMs ??= nowMs + waitMs + this.#host.random.nextInt(waitMs);
    return nowMs >= this.#deadlineMs;
  }

  #promise(promise: Proposal): void {
    const vote = this.#placeIn(promise) < 0 ? {} : { vote: { round: 0 } };
    this.#save({ epoch: this.#record.epoch + 1, promise, ...vote });
  }

  #nextEpoch(): void {
    this.#save({ epoch: this.#record.epoch + 1 });
  }

  #save(record: BootstrapRecord): void {
    this.#host.persist(record);
    this.#record = record;
    this.#deadlineMs = undefined;
  }
}

function incarnationsOf({ founders }: Proposal): readonly string[] {
  return founders.map(({ incarnation }) => incarnation);
}

function isSame(choice: readonly string[] | undefined, founders: readonly Announcement[]): boolean {
  return choice?.length === founders.length && founders.every(({ incarnation }, i) => incarnation === choice[i]);
}
