import { CoterieError } from '@coterie/errors';

/** Concurrent reads with a view: far more than the disk serves at once, far fewer than the store's view limit. */
const readingMax = 1024;
/** Reads that may wait for a view. */
const waitingMax = 100_000;

interface Waiting {
  readonly enter: () => void;
  readonly refuse: (error: CoterieError) => void;
}

/**
 * Queues reads that need a view, in call order. A burst of reads is slowed down instead of refused. A read that has
 * waited sees a later state, never an earlier one.
 */
export class ViewQueue {
  #reading = 0;
  readonly #waiting = new Set<Waiting>();

  /** @throws CoterieError ERR_OVERLOADED if the queue is full; ERR_CLOSED; the errors of `read` */
  async run<T>(read: () => Promise<T>): Promise<T> {
    // A finished read passes its slot on, so a new read cannot overtake a waiting one.
    if (this.#reading < readingMax) this.#reading++;
    else await this.#wait();
    try {
      return await read();
    } finally {
      this.#leave();
    }
  }

  /** Rejects the waiting reads. */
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
