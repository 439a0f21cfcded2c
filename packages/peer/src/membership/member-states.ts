import type { CoreStatus, NodeId } from '@coterie/raft';
import { linkIdOf } from '../network/link-table.js';
import type { MemberHealth } from '../network/member-health.js';
import { mayVote } from '../network/member-intent.js';
import type { Member } from '../network/member-record.js';
import { isSameUrl } from './member-url.js';
import type { MemberState } from './membership-policy.js';

/** A {@link MemberState} with what only the leader's own rules need. */
export interface TrackedMember extends MemberState {
  /** The committed entries that it lacks. */
  readonly lag: number;
  /** The time since its log or its snapshot last advanced. It counts only while this leader leads. */
  readonly stalledMs: number;
}

/** A learner that lacks more entries than this has not caught up. etcd requires 90 % of the leader's log. */
const caughtUpEntries = 1000;
/** A member that was added but has not started gets this many join timeouts: its machine may not exist yet. */
const unstartedTimeouts = 10;

interface Advance {
  readonly match: number;
  readonly snapshotBytes: number;
  readonly atMs: number;
  readonly snapshotAtMs: number;
}

/** Tracks the health and progress of all members on the leader. */
export class MemberTracker {
  readonly #health: MemberHealth;
  readonly #snapshotBytes: ReadonlyMap<NodeId, number>;
  readonly #electionTimeoutMs: number;
  #advances = new Map<NodeId, Advance>();
  #term = 0;
  /** Two samples of the commit index, half an election timeout apart. */
  #commits = { older: 0, newer: 0, atMs: 0 };

  constructor(health: MemberHealth, snapshotBytes: ReadonlyMap<NodeId, number>, electionTimeoutMs: number) {
    this.#health = health;
    this.#snapshotBytes = snapshotBytes;
    this.#electionTimeoutMs = electionTimeoutMs;
  }

  /** Called at least on every heartbeat of a leader. */
  states(members: readonly Member[], status: CoreStatus, nowMs: number): readonly TrackedMember[] {
    this.#update(status, nowMs);
    const { conf, commit, progress } = status;
    return members.map((member) => {
      const { id } = member;
      const leader = id === status.id;
      const { match = 0, atMs = nowMs, snapshotAtMs = -Infinity } = this.#advances.get(id) ?? {};
      const healthy = leader || (member.incarnation !== '' && this.#health.answers(id, nowMs));
      const recent = match >= Math.max(id, this.#commits.older, commit - caughtUpEntries);
      const receiving = progress.some((each) => each.id === id && each.state === 'snapshot');
      return {
        ...member,
        leader,
        healthy,
        match,
        voter: conf.voters.includes(id) || conf.votersOutgoing.includes(id),
        caughtUp: leader || (healthy && recent && !receiving),
        silentMs: leader ? 0 : Math.min(this.#health.silentMs(id, nowMs), nowMs - snapshotAtMs),
        lag: leader ? 0 : Math.max(0, commit - match),
        stalledMs: nowMs - Math.max(atMs, this.#health.resumedMs),
      };
    });
  }

  #update(status: CoreStatus, nowMs: number): void {
    const { term, commit, progress } = status;
    this.#health.update(status, nowMs);
    if (term !== this.#term) {
      this.#term = term;
      this.#advances.clear();
      this.#commits = { older: commit, newer: commit, atMs: nowMs };
    }
    if (nowMs - this.#commits.atMs >= this.#electionTimeoutMs / 2)
      this.#commits = { older: this.#commits.newer, newer: commit, atMs: nowMs };
    const advances = progress.map(({ id, match }): [NodeId, Advance] => {
      const past = this.#advances.get(id);
      const snapshotBytes = this.#snapshotBytes.get(id) ?? past?.snapshotBytes ?? 0;
      const received = snapshotBytes !== (past?.snapshotBytes ?? 0);
      const atMs = past === undefined || received || match > past.match ? nowMs : past.atMs;
      return [id, { match, snapshotBytes, atMs, snapshotAtMs: received ? nowMs : (past?.snapshotAtMs ?? -Infinity) }];
    });
    this.#advances = new Map(advances);
  }
}

/** The fields of a record once the leader has decided the member's role. */
export const arrived = { joining: undefined, returning: undefined } as const;

/** Whether a member has not caught up since it was added. In the format of levels 1 to 4, every learner is joining. */
export function isJoining({ voter, joining, rev }: Member & { readonly voter: boolean }): boolean {
  return !voter && (joining === true || rev === undefined);
}

/**
 * Whether a member that may vote joined at the address of an older one. Its link shows that it joined there: a member
 * that has moved, or that is in a static list, can share an address with a record that is only outdated.
 */
export function tookAddressOf(member: Member, older: Member): boolean {
  const { id, name, url, link } = member;
  return older.id < id && mayVote(member) && url !== '' && isSameUrl(older.url, url) && link === linkIdOf(name, url);
}

/** Whether a join has made no progress for so long that its member is dropped. */
export function isJoinExpired(member: TrackedMember, joinTimeoutMs: number): boolean {
  const timeoutMs = member.incarnation === '' ? unstartedTimeouts * joinTimeoutMs : joinTimeoutMs;
  return isJoining(member) && !member.caughtUp && member.stalledMs > timeoutMs;
}
