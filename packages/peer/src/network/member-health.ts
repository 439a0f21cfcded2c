import type { CoreStatus, NodeId } from '@coterie/raft';

/**
 * Tracks which members respond to the leader.
 *
 * The core resets `recentActive` at every quorum check, so a healthy member would look dead once per election timeout.
 * Here a response counts for half a timeout longer.
 */
export class MemberHealth {
  readonly #electionTimeoutMs: number;
  readonly #activeAtMs = new Map<NodeId, number>();
  /** When this leader first had each member in its configuration. */
  readonly #sinceMs = new Map<NodeId, number>();
  #updatedMs = -Infinity;
  /** When this process last resumed from a pause. It read no responses during the pause, so that time is no silence. */
  resumedMs = -Infinity;

  constructor(electionTimeoutMs: number) {
    this.#electionTimeoutMs = electionTimeoutMs;
  }

  /** Called on every heartbeat, and before the status is built. */
  update({ role, progress }: Pick<CoreStatus, 'role' | 'progress'>, nowMs: number): void {
    if (nowMs - this.#updatedMs > this.#electionTimeoutMs) this.resumedMs = nowMs;
    this.#updatedMs = nowMs;
    const members = new Set(role === 'leader' ? progress.map(({ id }) => id) : []);
    for (const id of this.#activeAtMs.keys()) if (!members.has(id)) this.#activeAtMs.delete(id);
    for (const id of this.#sinceMs.keys()) if (!members.has(id)) this.#sinceMs.delete(id);
    for (const id of members) if (!this.#sinceMs.has(id)) this.#sinceMs.set(id, nowMs);
    for (const { id, recentActive } of progress) if (members.has(id) && recentActive) this.#activeAtMs.set(id, nowMs);
  }

  answers(member: NodeId, nowMs: number): boolean {
    return nowMs - (this.#activeAtMs.get(member) ?? -Infinity) <= this.#electionTimeoutMs / 2;
  }

  /** The time without a response. A new leader knows nothing of the time before it, so it counts from its election. */
  silentMs(member: NodeId, nowMs: number): number {
    return nowMs - Math.max(this.resumedMs, this.#activeAtMs.get(member) ?? this.#sinceMs.get(member) ?? nowMs);
  }

  /** The responsive members, sorted for change detection. */
  all(nowMs: number): readonly NodeId[] {
    return [...this.#activeAtMs.keys()].filter((id) => this.answers(id, nowMs)).sort((a, b) => a - b);
  }
}
