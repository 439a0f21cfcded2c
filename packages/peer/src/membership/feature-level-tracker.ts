import type { CoreStatus, NodeId } from '@coterie/raft';
import { type MemberContext } from './member-context.js';

export interface FeatureLevelHost extends Pick<
  MemberContext,
  'directory' | 'supportedLevel' | 'status' | 'now' | 'featureLevel'
> {
  /** The members whose join has stalled. They count only if they report a level. */
  absent?(status: CoreStatus): readonly NodeId[];
  /** Proposes a level. Apply raises it only if the cluster has no members other than `members` by then. */
  raiseLevel(level: number, members: readonly NodeId[]): void;
}

/** A reported level expires, because the member may restart with an older build. */
const freshMs = 3000;

/** Tracks the feature level that each member supports. On the leader, it raises the cluster to the lowest of them. */
export class FeatureLevelTracker {
  readonly #host: FeatureLevelHost;
  readonly #reports = new Map<NodeId, { readonly level: number; readonly atMs: number }>();
  /** Asks all other members for their levels. The answers arrive through {@link record}. */
  readonly poll: () => void;

  readonly #assumed: (member: NodeId) => number;

  /** @param assumed the level of a member without a fresh report; 0 if it is unknown */
  constructor(host: FeatureLevelHost, poll: () => void, assumed: (member: NodeId) => number = () => 0) {
    this.#assumed = assumed;
    this.#host = host;
    this.poll = poll;
  }

  /** A member that reports no level supports only the first. */
  record(member: NodeId, level = 1): void {
    this.#reports.set(member, { level, atMs: this.#host.now() });
  }

  /** Raises the level if all members are known to support a higher one, and polls them otherwise. */
  raise(): void {
    if (this.#host.featureLevel() < this.#host.supportedLevel && !this.raiseIfAgreed()) this.poll();
  }

  /** @returns whether a higher level was proposed. That needs a fresh report from every voter and learner. */
  raiseIfAgreed(): boolean {
    const host = this.#host;
    const status = host.status();
    if (status.role !== 'leader') return false;
    this.record(status.id, host.supportedLevel);
    const members = membersOf(status);
    for (const known of this.#reports.keys()) if (!members.includes(known)) this.#reports.delete(known);
    if (host.featureLevel() >= host.supportedLevel) return false;
    const absent = host.absent?.(status) ?? [];
    const level = Math.min(
      ...members.map((id) => this.levelOf(id) ?? (absent.includes(id) ? Infinity : this.#assumed(id))),
    );
    if (members.length === 0 || level <= host.featureLevel()) return false;
    host.raiseLevel(level, members);
    return true;
  }

  /** The names of the members, including this one, that recently reported a level below `level`. */
  below(level: number): readonly string[] {
    return this.#names((reported = level) => reported < level);
  }

  /** The names of the members that have not reported a level recently. Call {@link poll} some time before. */
  silent(): readonly string[] {
    return this.#names((reported) => reported === undefined);
  }

  /** Whether this member itself keeps the cluster below `level`. */
  holdsBelow(level: number): boolean {
    return this.#host.supportedLevel < level;
  }

  /** The level that a member has reported recently. */
  levelOf(member: NodeId): number | undefined {
    const report = this.#reports.get(member);
    return report !== undefined && this.#host.now() - report.atMs <= freshMs ? report.level : undefined;
  }

  #names(matches: (reported: number | undefined) => boolean): readonly string[] {
    const status = this.#host.status();
    this.record(status.id, this.#host.supportedLevel);
    const ids = membersOf(status).filter((member) => matches(this.levelOf(member)));
    return this.#host.directory.members.flatMap(({ id, name }) => (ids.includes(id) ? [name] : []));
  }
}

function membersOf({ conf }: CoreStatus): readonly NodeId[] {
  return [...new Set([...conf.voters, ...conf.votersOutgoing, ...conf.learners, ...conf.learnersNext])];
}
