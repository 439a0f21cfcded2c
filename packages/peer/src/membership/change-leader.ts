import { CoterieError } from '@coterie/errors';
import type { ChangeResult, ConfChange, CoreStatus, NodeId } from '@coterie/raft';
import { inMemorySuffix } from '../data-dir/identity.js';
import type { ControlMessageOf, HealthReport } from '../network/control-message.js';
import { admit, type Admission, type JoinRoute } from './admission.js';
import { planChange, sparesFor } from './change-plan.js';
import { encodeEdit, type ConfEdit } from './conf-edit.js';
import { checkedRequest, isApplied } from './member-change.js';
import type { MemberContext } from './member-context.js';
import { isJoining, type MemberTracker, type TrackedMember } from './member-states.js';
import { promoteAll, type MembershipPolicy } from './membership-policy.js';
import { nextEdit } from './next-edit.js';
import { changesVoters, whyNoQuorum } from './quorum-check.js';

/** The dependencies of a {@link ChangeLeader}. */
export interface ChangeLeaderHost extends MemberContext {
  readonly tracker: MemberTracker;
  /** Whether this member runs with a static list, which exempts it from autopilot. */
  readonly hasList: boolean;
  /** Whether an empty directory with this peer's options would bootstrap a cluster without asking any other peer. */
  readonly bootstrapsAlone: boolean;
  readonly joinTimeoutMs?: number | undefined;
  readonly policy?: MembershipPolicy | undefined;
  readonly clientNames?: readonly string[] | undefined;
  termAt(index: number): number | undefined;
  change(change: ConfChange, records: readonly (Uint8Array | undefined)[]): ChangeResult;
  checkAddress(address: string): void;
  /** This member's address, if its record has another. */
  movedTo(): string | undefined;
  /** Asks a member for a sign of life, which arrives through `ChangeLeader.answered`. */
  ping(member: NodeId): void;
}

/** A requested change that this leader has seen. */
interface Request {
  readonly sinceMs: number;
  /** The members that have answered since it arrived. */
  readonly answered: Set<NodeId>;
  /** How often it was evaluated. A paused leader lets time pass without reading any answer. */
  rounds: number;
  refusal?: CoterieError | undefined;
}

const defaultJoinTimeoutMs = 60_000;
/** A request is evaluated at least this often before silent members count as down. */
const roundsMin = 10;
/** How long a change waits for the answer of a spare learner, which may have been shut down. */
const spareMs = 300;
/** The most requests that are remembered. */
const requestsMax = 256;
/** A joining member that is silent for this many election timeouts does not hold back the feature level. */
const absentTimeouts = 5;

/** The leader's side of membership: it admits joins, applies requested changes, and promotes and drops learners. */
export class ChangeLeader {
  readonly #host: ChangeLeaderHost;
  readonly #requests = new Map<number, Request>();
  #proposed = { term: 0, index: 0 };

  constructor(host: ChangeLeaderHost) {
    this.#host = host;
  }

  /** Called on every heartbeat of a leader. */
  tick(status: CoreStatus): void {
    const { electionTimeoutMs, policy = promoteAll, joinTimeoutMs = defaultJoinTimeoutMs } = this.#host;
    const members = this.#states(status);
    if (!this.#mayChange(status)) return;
    const edit = nextEdit(members, { policy, joinTimeoutMs, electionTimeoutMs }, this.#host.now());
    if (edit !== undefined) this.#propose(edit, status, members);
  }

  /** Whether this member leads, and its applied configuration is the newest in the log. */
  isSettled({ role, term, applied, conf }: CoreStatus): boolean {
    const pending = this.#proposed.term === term && this.#proposed.index > applied;
    return role === 'leader' && !pending && conf.votersOutgoing.length === 0 && this.#host.termAt(applied) === term;
  }

  /** Handles a join. An edit is proposed if no other is pending: the senders retry, so concurrent joins take turns. */
  onJoin(join: ControlMessageOf<'join'>, route: JoinRoute): Admission {
    const host = this.#host;
    const { directory, clientNames = [] } = host;
    const status = host.status();
    if (status.role !== 'leader') return undefined;
    const members = this.#states(status);
    const admission = admit(join, route, {
      ...host,
      members,
      clientNames,
      soleFounder: this.#soleFounder(status),
      featureLevel: host.featureLevel(),
      founders: host.identity.founders ?? [],
      retired: directory.book?.retired ?? [],
      hasRequests: directory.sparse,
      sameList: directory.isSameList(join.names),
    });
    if (admission !== undefined && 'edit' in admission && this.isSettled(status))
      this.#propose(admission.edit, status, members);
    return admission;
  }

  /**
   * Handles a requested change. It counts only for the term and the configuration that its sender knew, so a late
   * duplicate never undoes a later change.
   *
   * @returns the refusal, if there is one. The sender sees a success in its own log.
   */
  onChange(message: ControlMessageOf<'change'>): CoterieError | undefined {
    const host = this.#host;
    const status = host.status();
    const current = message.term === status.term && (message.version ?? 0) === host.directory.version;
    if (!current || !this.#mayChange(status)) return undefined;
    const request = this.#request(message.nonce);
    try {
      request.refusal ??= this.#decide(message, request, status);
    } catch (error) {
      if (!(error instanceof CoterieError)) throw error;
      request.refusal = error;
    }
    return request.refusal;
  }

  /** A member has answered a ping. */
  answered(member: NodeId): void {
    for (const { answered } of this.#requests.values()) answered.add(member);
  }

  report(status: CoreStatus): HealthReport {
    const states = this.#states(status).map(({ id, healthy, lag }) => [id, healthy ? 1 : 0, lag] as const);
    return { commit: status.commit, states };
  }

  /** The joining members that the feature level does not wait for. */
  absent(status: CoreStatus): readonly NodeId[] {
    const silent = ({ incarnation, silentMs }: TrackedMember): boolean =>
      incarnation === '' || silentMs > absentTimeouts * this.#host.electionTimeoutMs;
    return this.#states(status).flatMap((member) => (isJoining(member) && silent(member) ? [member.id] : []));
  }

  /**
   * This member's name, if a second voter must wait for its `cluster.join`. A cluster that has several voters must stay
   * able to replace them, and one in memory has no data to keep.
   */
  #soleFounder({ conf }: CoreStatus): string | undefined {
    const { bootstrapsAlone, identity } = this.#host;
    const isAtRisk = bootstrapsAlone && conf.voters.length === 1 && !identity.incarnation.endsWith(inMemorySuffix);
    return isAtRisk ? identity.name : undefined;
  }

  /** No change has to precede the rise to the served level, which needs only the quorum that a leader has. */
  #mayChange(status: CoreStatus): boolean {
    return this.isSettled(status) && this.#host.featureLevel() >= this.#host.servedLevel;
  }

  /**
   * Health is up to an election timeout old, so a member that has just crashed still looks healthy. Only members that
   * have answered since the request arrived count here. They get an election timeout to do so.
   */
  #decide(message: ControlMessageOf<'change'>, request: Request, status: CoreStatus): CoterieError | undefined {
    const host = this.#host;
    const change = checkedRequest(message.change, message.name, (address) => host.checkAddress(address));
    if (isApplied(change, host.directory.members, status.conf, status.applied)) return undefined;
    const members = this.#states(status).map((member) =>
      member.leader || request.answered.has(member.id) ? member : { ...member, healthy: false, caughtUp: false },
    );
    const plan = planChange(change, members, host.clientNames ?? [], this.#soleFounder(status));
    const waited = ++request.rounds > roundsMin && host.now() - request.sinceMs > host.electionTimeoutMs;
    if ('edit' in plan) this.#proposeWithSpare(plan.edit, status, members, host.now() - request.sinceMs > spareMs);
    else if (!plan.transient || waited) return plan.refusal;
    else for (const m of members) if (!m.healthy && (m.voter || m.name === change.name)) host.ping(m.id);
    return undefined;
  }

  #proposeWithSpare(edit: ConfEdit, status: CoreStatus, members: readonly TrackedMember[], waited: boolean): void {
    const { policy } = this.#host;
    const spares = policy === undefined ? [] : sparesFor(edit, members);
    const able = spares.filter(({ caughtUp }) => caughtUp);
    const spare = able.find(({ id }) => policy?.defers?.(id) !== true) ?? able[0];
    const write = [...(edit.write ?? []), ...(spare === undefined ? [] : [{ ...spare, voter: true }])];
    if (spare !== undefined || spares.length === 0 || waited) this.#propose({ ...edit, write }, status, members);
    else for (const { id } of spares) this.#host.ping(id);
  }

  #request(nonce: number): Request {
    let request = this.#requests.get(nonce);
    if (request === undefined) {
      if (this.#requests.size >= requestsMax) this.#requests.delete(this.#requests.keys().next().value!);
      this.#requests.set(nonce, (request = { sinceMs: this.#host.now(), answered: new Set(), rounds: 0 }));
    }
    return request;
  }

  #states(status: CoreStatus): readonly TrackedMember[] {
    return this.#host.tracker.states(this.#host.directory.members, status, this.#host.now());
  }

  /** An edit that takes this member's vote starts a leadership transfer instead. The next leader is asked again. */
  #propose(edit: ConfEdit, status: CoreStatus, members: readonly TrackedMember[]): void {
    // The current voters commit the entry. Without their majority it would wait in the log, and take effect when the
    // health that justified it is outdated.
    if (changesVoters(edit, members) && whyNoQuorum({}, this.#states(status)) !== undefined) return;
    const host = this.#host;
    const context = { status, members, founders: host.identity.founders ?? [], version: host.directory.version };
    const { change, records } = encodeEdit(edit, { ...context, movedTo: host.movedTo(), hasList: host.hasList });
    const result = host.change(change, records);
    if (result.ok) this.#proposed = result;
  }
}
