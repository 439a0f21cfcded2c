import { CoterieError } from '@coterie/errors';
import type { Index } from '../core/messages.js';
import type { ReadState } from '../core/ready.js';

/** How the index of a read is found: see `RaftNode.read`. */
export type ReadPolicy = 'index' | 'lease';

/** A read that waits for its index. */
export interface ReadWaiter {
  /** Called once, when the read may be served or has failed. */
  settle(error: Error | undefined, index: Index): void;
  /** Set by a caller that no longer waits; it is dropped at the next sweep and must ignore a settlement until then. */
  cancelled: boolean;
}

interface Round {
  waiters: ReadWaiter[];
  askedAtTick: number;
}

interface Confirmed {
  readonly index: Index;
  waiters: ReadWaiter[];
}

/**
 * This member's linearizable reads. Those of one event-loop iteration share a token, and wait together until the local
 * state machine has applied the index that the leader confirmed (thesis §6.4).
 *
 * A token never gains reads, so a late response cannot confirm a newer one (etcd issue 20418 was such a stale read).
 */
export class ReadQueue {
  readonly #readsMax: number;
  #gathering: ReadWaiter[] = [];
  #rounds = new Map<number, Round>();
  #waiting: Confirmed[] = [];
  #nextToken = 1;
  #count = 0;

  constructor(readsMax: number) {
    this.#readsMax = readsMax;
  }

  get gathering(): number {
    return this.#gathering.length;
  }

  add(waiter: ReadWaiter): void {
    if (this.#take(waiter)) this.#gathering.push(waiter);
  }

  /** Adds a read whose index is already confirmed by a lease. */
  addConfirmed(waiter: ReadWaiter, index: Index, applied: Index): void {
    if (index <= applied) {
      waiter.settle(undefined, index);
      return;
    }
    if (!this.#take(waiter)) return;
    const last = this.#waiting.at(-1);
    if (last?.index === index) last.waiters.push(waiter);
    else this.#waiting.push({ index, waiters: [waiter] });
  }

  /** Opens a round for all gathered reads. @returns its token */
  open(tick: number): number {
    const token = this.#nextToken++;
    this.#rounds.set(token, { waiters: this.#gathering, askedAtTick: tick });
    this.#gathering = [];
    return token;
  }

  /** @param confirmed called for each round that the leader confirmed */
  answered(reads: readonly ReadState[], confirmed: (index: Index, waiters: number) => void): void {
    for (const read of reads) {
      const round = this.#rounds.get(read.token);
      if (round === undefined) continue;
      if (read.index === undefined) {
        this.#rounds.delete(read.token);
        this.#gathering.push(...round.waiters);
        continue;
      }
      // The request was made after all earlier rounds had begun, so its index serves them too.
      for (const [token, { waiters }] of this.#rounds) {
        if (token > read.token) break;
        this.#rounds.delete(token);
        this.#waiting.push({ index: read.index, waiters });
        confirmed(read.index, waiters.length);
      }
    }
  }

  /** Requeues all rounds, because their leader is gone. They get a new token. */
  retry(): void {
    for (const { waiters } of this.#rounds.values()) this.#gathering.push(...waiters);
    this.#rounds.clear();
  }

  /**
   * The token to ask for again, if a request or its response may be lost. It may also wait behind bulk data, so the
   * first request stays valid.
   */
  overdue(tick: number, ticksMax: number): number | undefined {
    let newest: number | undefined;
    for (const [token, round] of this.#rounds) {
      if (tick - round.askedAtTick <= ticksMax) continue;
      round.askedAtTick = tick;
      newest = token;
    }
    return newest;
  }

  /** Settles the reads up to this applied index. */
  applied(index: Index): void {
    if (this.#waiting.length === 0) return;
    const still: Confirmed[] = [];
    const due: Confirmed[] = [];
    for (const entry of this.#waiting) (entry.index <= index ? due : still).push(entry);
    this.#waiting = still;
    for (const entry of due) {
      this.#count -= entry.waiters.length;
      for (const waiter of entry.waiters) waiter.settle(undefined, entry.index);
    }
  }

  /** Drops cancelled reads, which would fill the queue and the heap during an outage, or while the member lags. */
  sweep(): void {
    if (this.#count === 0 && this.#waiting.length === 0) return;
    this.#gathering = this.#dropCancelled(this.#gathering);
    // An empty round stays until the core answers or refuses it, because its answer also serves the earlier rounds.
    for (const round of this.#rounds.values()) round.waiters = this.#dropCancelled(round.waiters);
    for (const entry of this.#waiting) entry.waiters = this.#dropCancelled(entry.waiters);
    this.#waiting = this.#waiting.filter((entry) => entry.waiters.length > 0);
  }

  fail(error: Error): void {
    const all = [
      ...this.#gathering,
      ...[...this.#rounds.values()].flatMap((round) => round.waiters),
      ...this.#waiting.flatMap((entry) => entry.waiters),
    ];
    this.#gathering = [];
    this.#rounds.clear();
    this.#waiting = [];
    this.#count = 0;
    for (const waiter of all) waiter.settle(error, 0);
  }

  #dropCancelled(waiters: ReadWaiter[]): ReadWaiter[] {
    if (!waiters.some((waiter) => waiter.cancelled)) return waiters;
    const pending = waiters.filter((waiter) => !waiter.cancelled);
    this.#count -= waiters.length - pending.length;
    return pending;
  }

  #take(waiter: ReadWaiter): boolean {
    if (this.#count < this.#readsMax) {
      this.#count++;
      return true;
    }
    const message = `${this.#readsMax} reads wait for a leader already`;
    waiter.settle(new CoterieError('ERR_OVERLOADED', { message }), 0);
    return false;
  }
}
