import type { KvClock, KvScheduler } from '../api/runtime/system-time.js';

/** After this much work on messages, the event loop runs. Listeners count, because they run in the same iteration. */
export const sliceMs = 4;

/** The clock and the event loop of a hub or handle. */
export interface TurnPorts {
  readonly clock: Pick<KvClock, 'now'>;
  readonly turns: KvScheduler;
}

/** A source of records that can be made to wait: a handle, or another member. */
export interface Waiter {
  /** Whether it is another member, which takes this one for silent if it has to wait for long. */
  readonly isMember: boolean;
  /** Whether a record waits for `resume`. */
  isBlocked: boolean;
  /** Offers the waiting records again, before it returns. */
  resume(): void;
}

/** Shares a hub's time among the sources of its records, and yields to the event loop after each slice. */
export class HubTurns {
  readonly #turns: KvScheduler;
  /** A source keeps its place until it has had a turn, so that a busy one cannot starve the others. */
  readonly #waiting = new Set<Waiter>();
  /** It adds up over iterations, so that a single message does not pay for a timer. */
  #spentMs = 0;
  /** Members go first in every second slice, however many handles wait. */
  #favorsMembers = false;

  constructor(turns: KvScheduler) {
    this.#turns = turns;
  }

  /** @returns false if the source has to wait for its `resume` */
  take(waiter: Waiter, isAdmitted = true): boolean {
    if (!isAdmitted || this.#spentMs >= sliceMs) {
      waiter.isBlocked = true;
      this.#waiting.add(waiter);
      return false;
    }
    if (this.#waiting.size > 0) this.#waiting.delete(waiter);
    return true;
  }

  spend(ms: number): void {
    const hadTime = this.#spentMs < sliceMs;
    this.#spentMs += ms;
    if (hadTime && this.#spentMs >= sliceMs) this.#turns.defer(this.#nextSlice);
  }

  /** Lets the sources that have had to wait try again. */
  resume(): void {
    if (this.#waiting.size === 0) return;
    const waiting = [...this.#waiting];
    if (this.#favorsMembers) waiting.sort((a, b) => Number(b.isMember) - Number(a.isMember));
    for (const waiter of waiting) {
      if (this.#spentMs >= sliceMs) return;
      waiter.isBlocked = false;
      waiter.resume();
      if (!waiter.isBlocked) this.#waiting.delete(waiter);
    }
  }

  forget(waiter: Waiter): void {
    this.#waiting.delete(waiter);
  }

  readonly #nextSlice = (): void => {
    this.#spentMs = 0;
    this.#favorsMembers = !this.#favorsMembers;
    this.resume();
  };
}
