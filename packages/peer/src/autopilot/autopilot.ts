import type { Logger } from '@coterie/kv';
import type { CoreStatus, NodeId } from '@coterie/raft';
import type { MembershipPolicy, MemberState } from '../membership/membership-policy.js';
import { mayVote } from '../network/member-intent.js';
import { isListed } from '../network/member-record.js';
import type { AutopilotSettings } from '../options/autopilot-options.js';
import type { Condition, Observed, Step } from './observed.js';
import { canRetire, plan } from './plan.js';

/** A member is stable after responding for this many election timeouts. */
const stableTimeouts = 3;
/** A member that still responds this many election timeouts after its last notice has restarted. */
const closingTimeouts = 3;
/** A joining member takes the vote of a voter that has been silent for this many election timeouts. */
const absentTimeouts = 3;
/** A join waits for a voter for at most this many election timeouts. The voter then counts as absent. */
const standbyTimeouts = 2 * absentTimeouts;

const isReplaceable = (member: MemberState): boolean => member.voter && !isListed(member);

/**
 * Whether a joining member may be needed in place of a voter. One that was killed just before the join still looks
 * caught up, but lacks the entry that admitted the member.
 */
function waitsFor(member: MemberState, voter: MemberState): boolean {
  if (member.joining !== true || member.voter || !mayVote(member)) return false;
  return isReplaceable(voter) && !voter.leader && (!voter.caughtUp || (voter.match ?? 0) < member.id);
}

/** Maintains the set of voters. It runs on the leader, and observes members only while this peer leads. */
export class Autopilot implements MembershipPolicy {
  readonly #settings: AutopilotSettings;
  readonly #electionTimeoutMs: number;
  readonly #logger: Logger;
  readonly #upSinceMs = new Map<NodeId, number>();
  /** When each closing member last announced it. */
  readonly #noticeMs = new Map<NodeId, number>();
  /** How long the current joins have waited for each voter, in total. */
  readonly #waitedMs = new Map<NodeId, number>();
  #members: readonly Observed[] = [];
  #observedMs = -Infinity;
  #observingSinceMs = -Infinity;
  #logged = '';

  constructor(settings: AutopilotSettings, electionTimeoutMs: number, logger: Logger) {
    this.#settings = settings;
    this.#electionTimeoutMs = electionTimeoutMs;
    this.#logger = logger;
  }

  next(states: readonly MemberState[], nowMs: number): Step | undefined {
    if (this.#isOutdated(nowMs)) {
      this.#upSinceMs.clear();
      this.#waitedMs.clear();
      this.#forgetOldNotices(nowMs);
      this.#observingSinceMs = nowMs;
    } else this.#countWaits(states, nowMs - this.#observedMs);
    this.#observedMs = nowMs;
    for (const times of [this.#upSinceMs, this.#noticeMs, this.#waitedMs])
      for (const id of times.keys()) if (!states.some((state) => state.id === id)) times.delete(id);
    // A member that was added but has not started yet has a deadline of its own.
    this.#members = states
      .filter(({ incarnation }) => incarnation !== '')
      .map((state) => this.#observe(state, states, nowMs));
    const step = plan(this.#members, this.#settings);
    this.#log(step, states);
    return step;
  }

  defers(id: NodeId): boolean {
    return this.#members.some((member) => member.id === id && (member.closing || member.standby === true));
  }

  /**
   * Records that a member is shutting down.
   *
   * @returns whether it should wait, because its vote may still be passed on
   */
  closing(id: NodeId, nowMs: number): boolean {
    this.#noticeMs.set(id, nowMs);
    const members = this.#members.map((each) => ({ ...each, closing: this.#noticeMs.has(each.id) }));
    const member = members.find((each) => each.id === id);
    if (this.#isOutdated(nowMs) || member === undefined) return true;
    // A new leader may not have heard from the learners yet.
    const isNew = nowMs - this.#observingSinceMs < this.#electionTimeoutMs;
    return member.voter && member.listed !== true && (isNew || canRetire(members, this.#settings));
  }

  /** Records a notice while this peer does not lead. The member may stop just after this peer is elected. */
  remember(id: NodeId, nowMs: number): void {
    this.#forgetOldNotices(nowMs);
    this.#noticeMs.set(id, nowMs);
  }

  /** Whether no leader could pass on a vote in this configuration. */
  isAtMinimum({ voters, learners }: CoreStatus['conf']): boolean {
    return learners.length === 0 && voters.length <= this.#settings.minVoters;
  }

  /** Whether the last observation is from an earlier term of leadership, or from before a pause. */
  #isOutdated(nowMs: number): boolean {
    return nowMs - this.#observedMs > this.#electionTimeoutMs;
  }

  #forgetOldNotices(nowMs: number): void {
    for (const [id, noticeMs] of this.#noticeMs)
      if (nowMs - noticeMs > closingTimeouts * this.#electionTimeoutMs) this.#noticeMs.delete(id);
  }

  /** A total, so that voters which fail in turns cannot hold up a join without end. */
  #countWaits(states: readonly MemberState[], elapsedMs: number): void {
    const joining = states.filter((member) => member.joining === true && member.incarnation !== '');
    if (joining.length === 0) this.#waitedMs.clear();
    for (const voter of states)
      if (joining.some((member) => waitsFor(member, voter)))
        this.#waitedMs.set(voter.id, (this.#waitedMs.get(voter.id) ?? 0) + elapsedMs);
  }

  #observe(state: MemberState, states: readonly MemberState[], nowMs: number): Observed {
    const { id, healthy } = state;
    if (!healthy) this.#upSinceMs.delete(id);
    else if (!this.#upSinceMs.has(id)) this.#upSinceMs.set(id, nowMs);
    if (healthy && nowMs - (this.#noticeMs.get(id) ?? nowMs) > closingTimeouts * this.#electionTimeoutMs)
      this.#noticeMs.delete(id);
    return {
      ...state,
      listed: isListed(state),
      condition: this.#conditionOf(state, nowMs),
      closing: this.#noticeMs.has(id),
      absent: this.#isAbsent(state, states),
      awaited: this.#waitedMs.has(id),
      standby: states.some((voter) => waitsFor(state, voter)),
    };
  }

  /** Silence is not enough to go by: a crash loop or late messages interrupt it, although the voter stores nothing. */
  #isAbsent(voter: MemberState, states: readonly MemberState[]): boolean {
    if (!states.some((member) => waitsFor(member, voter))) return false;
    if (voter.silentMs >= absentTimeouts * this.#electionTimeoutMs) return true;
    return (this.#waitedMs.get(voter.id) ?? 0) >= standbyTimeouts * this.#electionTimeoutMs;
  }

  #conditionOf({ id, silentMs }: MemberState, nowMs: number): Condition {
    const upSinceMs = this.#upSinceMs.get(id);
    if (upSinceMs !== undefined) return nowMs - upSinceMs >= stableTimeouts * this.#electionTimeoutMs ? 'stable' : 'up';
    // A new leader has heard from no member yet, so a shorter time would remove live ones.
    return silentMs >= Math.max(this.#settings.deadAfterMs, 2 * this.#electionTimeoutMs) ? 'dead' : 'silent';
  }

  /** The same step is planned until it is applied, and is logged once. */
  #log(step: Step | undefined, states: readonly MemberState[]): void {
    const text = JSON.stringify(step ?? null);
    if (step !== undefined && text !== this.#logged) {
      const { reason, ...changes } = step;
      const nameOf = (id: NodeId): string | undefined => states.find((state) => state.id === id)?.name;
      const named = Object.fromEntries(Object.entries(changes).map(([change, ids]) => [change, ids.map(nameOf)]));
      this.#logger.info({ event: 'autopilot', reason, ...named }, 'autopilot is changing the members');
    }
    this.#logged = text;
  }
}
