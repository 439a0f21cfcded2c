import type { PeerProblem } from '../api/engine.js';
import type { BootstrapRecord, Proposal } from '../data-dir/bootstrap-record.js';
import type { Announcement } from './announcement.js';
import { Bootstrap, type BootstrapHost } from './bootstrap.js';
import { candidatesOf, chooseFounders, type FounderChoice } from './founder-choice.js';
import type { ProbePace } from './prober.js';
import { sourceProblem, viewProblems, type DiscoveryContext } from './context.js';

/** The dependencies of a {@link Search}. */
export interface SearchHost extends BootstrapHost, DiscoveryContext {
  readonly name: string;
  readonly expect?: number | undefined;
  /** False for a peer that must stay a learner. */
  readonly mayFound: boolean;
  /** The proposal is committed: this peer must become a member, as one of its founders. */
  found(proposal: Proposal): void;
}

/** The probe interval for the peers whose next step this peer is waiting for. */
const eagerMs = 150;
/** The probe interval for other addresses, and the time per address that bounds the rate in a large fleet. */
const silentMs = 400;
const answeringMs = 1500;
const perContactMs = 150;
/** The time between any two probes once a member has answered. The join needs the CPU more than the search does. */
const joiningGapMs = 2500;

/** Discovery on a peer that is not a member yet. It finds a cluster to join, or else bootstraps one. */
export class Search {
  readonly #host: SearchHost;
  readonly #bootstrap: Bootstrap;
  /** Whether the source has ever listed this peer. Only then can other peers be expected to find it. */
  #wasListed = false;
  #choice: FounderChoice | undefined;
  #done = false;

  constructor(host: SearchHost, record: BootstrapRecord | undefined) {
    this.#host = host;
    this.#bootstrap = new Bootstrap(host, record);
  }

  announcement(): Announcement {
    const choice = this.#choice?.founders?.map(({ incarnation }) => incarnation);
    const peers = this.#others().map(({ url }) => url);
    return { ...this.#self(), peers, ...(choice === undefined ? {} : { choice }) };
  }

  /** The addresses of the members that this peer should ask to admit it. */
  joinUrls(): readonly string[] {
    const { contacts, poller } = this.#host;
    const members = contacts.all.filter(({ answer }) => answer?.memberOf !== undefined);
    // If there are two clusters, all new peers prefer the same one.
    const uids = members.map(({ answer }) => answer!.memberOf!);
    const uid = uids.find((each) => each === poller.recordedUid) ?? Math.min(...uids);
    return this.#done ? [] : members.filter(({ answer }) => answer!.memberOf === uid).map(({ url }) => url);
  }

  /** A cluster exists, so this peer must not bootstrap one. */
  sawCluster(uid: number): void {
    this.#bootstrap.sawCluster(uid);
  }

  /** Takes note of a probe or an answer. Views that share a peer merge in this way. */
  heard({ url, peers = [], memberOf }: Announcement): void {
    this.#host.contacts.mentioned([url, ...peers], this.#host.now());
    if (memberOf !== undefined) this.#bootstrap.sawCluster(memberOf);
  }

  /** Called on every tick, and whenever the view has changed. */
  step(): void {
    if (this.#done) return;
    const host = this.#host;
    const { contacts, poller } = host;
    const founderUrls = this.#bootstrap.record.promise?.founders.map(({ url }) => url) ?? [];
    contacts.mentioned([host.url(), ...founderUrls], host.now());
    contacts.prune(host.now(), ({ answer }) => answer !== undefined);
    this.#wasListed ||= contacts.all.some((c) => contacts.isListed(c) && c.answer?.incarnation === host.incarnation);
    if (poller.recordedUid !== undefined) this.#bootstrap.sawCluster(poller.recordedUid);
    const others = this.#others();
    this.#choice = viewProblems(host).length > 0 ? undefined : chooseFounders([this.#self(), ...others]);
    this.#bootstrap.step({ others, founders: this.#choice?.founders });
    const { committed, record } = this.#bootstrap;
    if (committed === undefined) return;
    const isRunning = others.some(({ memberOf }) => memberOf === committed.uid);
    // A cluster that has not started yet yields to an existing one, and must own the token.
    if (!isRunning && (record.existing !== undefined || !poller.record(committed.uid))) return;
    this.#done = true;
    host.found(committed);
  }

  /** The proposer needs every announcement, and the others need its own. */
  pace(): ProbePace {
    if (this.joinUrls().length > 0) return { intervalMs: () => joiningGapMs, gapMs: joiningGapMs };
    const { promise, existing } = this.#bootstrap.record;
    const { incarnation, contacts } = this.#host;
    const first = candidatesOf([this.#self(), ...this.#others()])[0]?.incarnation;
    const awaited = new Set([first, ...(promise?.founders.map((founder) => founder.incarnation) ?? [])]);
    const isAwaited = (other: string): boolean =>
      existing === undefined && other !== incarnation && (first === incarnation || awaited.has(other));
    const roundMs = contacts.all.length * perContactMs;
    return {
      intervalMs: ({ answer }) => {
        if (answer === undefined) return Math.max(silentMs, roundMs / 4);
        return isAwaited(answer.incarnation) ? Math.max(eagerMs, roundMs / 8) : Math.max(answeringMs, roundMs);
      },
    };
  }

  /** What this peer is waiting for. Empty once it has found a member, because joining reports its own problems. */
  problems(): readonly PeerProblem[] {
    if (this.#done || this.joinUrls().length > 0) return [];
    const reason = this.#waitingFor();
    return [...(reason === undefined ? [] : [sourceProblem(this.#host, reason)]), ...viewProblems(this.#host)];
  }

  #waitingFor(): string | undefined {
    const { source, poller, expect, mayFound } = this.#host;
    const { promise, existing } = this.#bootstrap.record;
    if (existing !== undefined) {
      const remedy =
        poller.recordedUid === undefined
          ? 'empty the data directory of this peer and restart it'
          : 'use a new cluster.discovery.token and empty data directories';
      return `the cluster is already bootstrapped, and none of its members answers. If it is gone for good, ${remedy}`;
    }
    if (this.#bootstrap.committed !== undefined)
      return `the new cluster must be recorded under its token first${poller.failure === undefined ? '' : `: ${poller.failure}`}`;
    if (promise !== undefined) {
      const names = promise.founders.map(({ name }) => name).join(', ');
      return `waiting for the founders ${names} to finish the bootstrap. If most of them are gone for good, empty the data directory of this peer and restart it`;
    }
    if (this.#choice === undefined) return undefined;
    if (!this.#wasListed && expect !== undefined && mayFound)
      return `'${source.name}' does not list this peer (${this.#host.url()}) yet: ${source.adviceIfUnlisted}`;
    return this.#choice.obstacle ?? this.#dissent(this.#choice.founders);
  }

  #dissent(founders: readonly Announcement[]): string | undefined {
    const own = founders.map(({ incarnation }) => incarnation).join();
    const others = this.#others().filter(({ choice }) => choice?.join() !== own);
    if (others.length === 0) return undefined;
    const namesOf = (peers: readonly Announcement[]): string => peers.map(({ name }) => name).join(', ');
    return `waiting for ${namesOf(others)} to agree on the founders ${namesOf(founders)}: see status().problems there`;
  }

  #self(): Announcement {
    const { name, incarnation, expect, mayFound, poller } = this.#host;
    const rank = this.#wasListed && mayFound && expect !== undefined ? poller.listing?.rank : undefined;
    return {
      name,
      incarnation,
      url: this.#host.url(),
      ...this.#bootstrap.record,
      ...(expect === undefined ? {} : { expect }),
      ...(rank === undefined ? {} : { rank }),
    };
  }

  #others(): readonly Announcement[] {
    return this.#host.contacts.peers().filter(({ incarnation }) => incarnation !== this.#host.incarnation);
  }
}
