import { limitKey, type Queue, type QueueEntry, type Ticket } from './queue.js';
import type { State } from './states.js';

/**
 * Who holds and who waits in a followed queue. An entry that holds does so until it is gone, so a change only has to be
 * checked against the first waiters, and its cost does not depend on the number of holders.
 */
export class QueueOrder {
  readonly state: State<Ticket>;
  /** Holders, then waiters, in the order of their revisions. */
  readonly entries = new Map<string, QueueEntry>();
  readonly waiters = new Map<string, QueueEntry>();
  heldPermits = 0;
  /** The limit that `setLimit` has stored. */
  storedLimit: number | undefined;
  /** As of the last `advance`. The state may be one revision ahead. */
  revision = 0;
  readonly #queue: Queue;
  /** How many entries have brought each limit. */
  readonly #limits = new Map<number, number>();

  constructor(queue: Queue, state: State<Ticket>) {
    this.#queue = queue;
    this.state = state;
  }

  /** The same as `limitOf`, without a pass over the entries. */
  get limit(): number {
    return this.storedLimit ?? Math.min(...this.#limits.keys());
  }

  /** Applies the latest changes of the state. Call it once for each. @returns the keys that have begun to hold */
  advance(): string[] {
    // The state after a gap does not list the keys that were deleted.
    if (this.state.isWhole) {
      for (const known of [this.entries, this.waiters, this.#limits]) known.clear();
      this.heldPermits = 0;
    }
    this.revision = this.state.revision;
    this.storedLimit = this.state.get(limitKey(this.#queue))?.value.limit;
    for (const key of this.state.changed) if (key !== limitKey(this.#queue)) this.#update(key);
    const admitted: string[] = [];
    for (const { key, ticket } of this.#queue.rule({ entries: this.#condensed(), limit: this.limit })) {
      if (!this.waiters.delete(key)) continue;
      this.heldPermits += ticket.permits ?? 1;
      admitted.push(key);
    }
    return admitted;
  }

  #update(key: string): void {
    const [old, stored] = [this.entries.get(key), this.state.get(key)];
    if (old !== undefined) this.#count(old, -1);
    if (stored === undefined) {
      this.entries.delete(key);
      this.waiters.delete(key);
      return;
    }
    const entry = { key, revision: stored.createRevision, ticket: stored.value };
    this.entries.set(key, entry);
    if (old === undefined || this.waiters.has(key)) this.waiters.set(key, entry);
    this.#count(entry, 1);
  }

  #count({ key, ticket: { limit = 1, permits = 1 } }: QueueEntry, sign: 1 | -1): void {
    if (!this.waiters.has(key)) this.heldPermits += sign * permits;
    const count = (this.#limits.get(limit) ?? 0) + sign;
    if (count > 0) this.#limits.set(limit, count);
    else this.#limits.delete(limit);
  }

  *#condensed(): Generator<QueueEntry> {
    if (this.#queue.additive !== true || this.entries.size === this.waiters.size) return yield* this.entries.values();
    const first = this.entries.values().next().value!;
    yield { ...first, ticket: { ...first.ticket, permits: this.heldPermits } };
    yield* this.waiters.values();
  }
}
