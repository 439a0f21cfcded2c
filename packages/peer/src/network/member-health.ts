import type { CoreStatus, NodeId } from '@coterie/raft';

/**
 * Which members answer their leader.
 *
 * The core forgets all answers each time it looks for its quorum, so that a member that is well would look dead for a
 * moment in every election timeout. Here an answer counts for half a timeout longer.
 */
export class MemberHealth {
  readonly #keepMs: number;
  readonly #activeAtMs = new Map<NodeId, number>();

  constructor(electionTimeoutMs: number) {
    this.#keepMs = electionTimeoutMs / 2;
  }

  /** Called on every heartbeat, and whenever somebody wants to know. */
  update({ role, progress }: Pick<CoreStatus, 'role' | 'progress'>, nowMs: number): void {
    const members = new Set(role === 'leader' ? progress.map(({ id }) => id) : []);
    for (const id of this.#activeAtMs.keys()) if (!members.has(id)) this.#activeAtMs.delete(id);
    for (const { id, recentActive } of progress) if (members.has(id) && recentActive) this.#activeAtMs.set(id, nowMs);
  }

  answers(member: NodeId, nowMs: number): boolean {
    return nowMs - (this.#activeAtMs.get(member) ?? -Infinity) <= this.#keepMs;
  }

  /** Those who answer, to tell whether that has changed. */
  all(nowMs: number): readonly NodeId[] {
    return [...this.#activeAtMs.keys()].filter((id) => this.answers(id, nowMs)).sort((a, b) => a - b);
  }
}
