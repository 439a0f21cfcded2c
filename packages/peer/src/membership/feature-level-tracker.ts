import type { CoreStatus, NodeId } from '@coterie/raft';
import { type MemberContext } from './member-context.js';

export interface FeatureLevelHost extends Pick<
  MemberContext,
  'directory' | 'identity' | 'supportedLevel' | 'servedLevel' | 'status' | 'now' | 'featureLevel'
> {
  /** The members whose join has stalled. They count only if they report a level. */
  absent?(status: CoreStatus): readonly NodeId[];
  /** Proposes a level. Apply raises it only if the cluster has no members other than `members` by then. */
  raiseLevel(level: number, members: readonly NodeId[]): void;
}

/** A reported level expires, because the member may restart with an older build. */
const freshMs = 3000;

/**
 * Below the served level, every member polls at this interval. The second rule waits this long for the first, so that a
 * healthy new cluster rises in one step.
 */
const pollMs = 1000;

/**
 * Tracks the feature level that each member supports, and raises the cluster's level by two rules:
 *
 * 1. The leader raises it to the lowest level of all members, once each has reported one. A member that is down may
 *    have to return with the previous release.
 * 2. A cluster below the served level rises to that level once a quorum reports it, and no member reports less. Nothing
 *    is served before, so a lost member must not hold it back. If one returns with a build that lacks the level, it
 *    stops with ERR_FEATURE_LEVEL. A leader of 0.9.0 knows only the first rule, so followers apply this one too.
 */
export class FeatureLevelTracker {
  readonly #host: FeatureLevelHost;
  readonly #reports = new Map<NodeId, { readonly level: number; readonly atMs: number }>();
  readonly #poll: () => void;
  /** Since when this member has had a leader, but not the served level. */
  #unservedSinceMs = Infinity;
  #polledMs = -Infinity;

  /** @param poll asks all other members for their levels. The answers arrive through {@link record} */
  constructor(host: FeatureLevelHost, poll: () => void) {
    this.#host = host;
    this.#poll = poll;
  }

  /** A member that reports no level supports only the first. */
  record(member: NodeId, level = 1): void {
    this.#reports.set(member, { level, atMs: this.#host.now() });
  }

  /** Called on every heartbeat. Keeps the reports fresh while calls wait for the served level. */
  tick({ leader }: CoreStatus): void {
    const host = this.#host;
    if (leader === 0 || host.featureLevel() >= host.servedLevel) {
      this.#unservedSinceMs = Infinity;
      return;
    }
    const nowMs = host.now();
    this.#unservedSinceMs = Math.min(this.#unservedSinceMs, nowMs);
    if (nowMs - this.#polledMs < pollMs) return;
    this.#polledMs = nowMs;
    this.#poll();
  }

  /** Raises the level if the reports allow it, and polls the members unless that was the last step. */
  raise(): void {
    const { supportedLevel } = this.#host;
    if (this.#host.featureLevel() < supportedLevel && this.raiseIfAgreed() !== supportedLevel) this.#poll();
  }

  /** @returns the level that was proposed, if any */
  raiseIfAgreed(): number | undefined {
    const host = this.#host;
    const status = host.status();
    const leads = status.role === 'leader';
    const hasWaited = host.now() - this.#unservedSinceMs >= pollMs;
    if (!leads && !hasWaited) return undefined;
    const members = membersOf(status);
    for (const known of this.#reports.keys()) if (!members.includes(known)) this.#reports.delete(known);
    if (members.length === 0 || host.featureLevel() >= host.supportedLevel) return undefined;
    const levelOfQuorum = hasWaited && this.#hasQuorum(status) ? host.servedLevel : 0;
    const level = Math.max(leads ? this.#levelOfAll(status) : 0, levelOfQuorum);
    if (level <= host.featureLevel()) return undefined;
    host.raiseLevel(level, members);
    return level;
  }

  /** The names of the members that recently reported less than the served level. */
  holders(): readonly string[] {
    return this.#host.directory.members.filter(({ id }) => this.#holds(id)).map(({ name }) => name);
  }

  /** The first rule. 0 while a report is missing. */
  #levelOfAll(status: CoreStatus): number {
    const absent = this.#host.absent?.(status) ?? [];
    return Math.min(...membersOf(status).map((id) => this.#levelOf(id) ?? (absent.includes(id) ? Infinity : 0)));
  }

  /** The second rule. The leader must be among those that have reported, because it is known to run. */
  #hasQuorum(status: CoreStatus): boolean {
    const { voters, votersOutgoing } = status.conf;
    const hasReported = (id: NodeId): boolean => this.#levelOf(id) !== undefined;
    const isMajority = (ids: readonly NodeId[]): boolean => 2 * ids.filter(hasReported).length > ids.length;
    if (!hasReported(status.leader) || membersOf(status).some((id) => this.#holds(id))) return false;
    return isMajority(voters) && (votersOutgoing.length === 0 || isMajority(votersOutgoing));
  }

  #holds(member: NodeId): boolean {
    return (this.#levelOf(member) ?? Infinity) < this.#host.servedLevel;
  }

  /** The level that a member has reported recently. */
  #levelOf(member: NodeId): number | undefined {
    if (member === this.#host.identity.memberId) return this.#host.supportedLevel;
    const report = this.#reports.get(member);
    return report !== undefined && this.#host.now() - report.atMs <= freshMs ? report.level : undefined;
  }
}

function membersOf({ conf }: CoreStatus): readonly NodeId[] {
  return [...new Set([...conf.voters, ...conf.votersOutgoing, ...conf.learners, ...conf.learnersNext])];
}
