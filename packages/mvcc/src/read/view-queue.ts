import { CoterieError } from '@coterie/errors';

/** Reads that hold a view at once: far more than the disk answers at a time, far fewer than the store has views. */
const readingMax = 1024;
/** Reads that wait for one of them to end. */
const waitingMax = 100_000;

interface Waiting {
  readonly enter: () => void;
  readonly refuse: (error: CoterieError) => void;
}

/**
 * Where reads that need a view wait for one, in the order of their calls: whoever asks for very many at once is slowed
 * down, not refused. A read that has waited sees a later state, never an earlier one.
 */
export class ViewQueue {
  #reading = 0;
  readonly #waiting = new Set<Waiting>();

  /** @throws CoterieError ERR_OVERLOADED when too many wait; ERR_CLOSED; what `read` throws */
  async run<T>(read: () => Promise<T>): Promise<T> {
    // Whoever ends hands its place on, so nobody overtakes those who wait.
    if (this.#reading < readingMax) this.#reading++;
    else await this.#wait();
    try {
      return await read();
    } finally {
      this.#leave();
    }
  }

  /** Refuses those who wait. */
  close(error: CoterieError): void {
    for (const { refuse } of this.#waiting) refuse(error);
    this.#waiting.clear();
  }

  #wait(): Promise<void> {
    if (this.#waiting.size >= waitingMax) {
      const message = `${this.#waiting.size} reads are already waiting for other reads to finish`;
      return Promise.reject(new CoterieError('ERR_OVERLOADED', { message }));
    }
    return new Promise((enter, refuse) => this.#waiting.add({ enter, refuse }));
  }

  #leave(): void {
    const [next] = this.#waiting;
    if (next === undefined) {
      this.#reading--;
      return;
    }
    this.#waiting.delete(next);
    next.enter();
  }
}
