import { CoterieError } from '@coterie/errors';
import type { CallControl } from '@coterie/kv';
import type { Clock } from '@coterie/raft';
import { closedError, Deadlines } from '@coterie/session';

interface Waiter {
  readonly revision: number;
  readonly resolve: (value: undefined) => void;
  readonly reject: (error: Error) => void;
}

/** Reads that wait until this replica has applied a revision. */
export class RevisionWaiters {
  readonly #deadlines: Deadlines;
  readonly #max: number;
  readonly #waiters = new Set<Waiter>();
  #closed = false;

  constructor(clock: Clock, max: number) {
    this.#deadlines = new Deadlines(clock);
    this.#max = max;
  }

  /** @throws CoterieError ERR_CLOSED, ERR_ABORTED, ERR_OVERLOADED, ERR_TIMEOUT */
  wait(revision: number, control: CallControl): Promise<void> {
    if (this.#closed) return Promise.reject(closedError());
    const applied = this.#deadlines.run<undefined>('the call', control, 0, (resolve, reject) => {
      const waiter = { revision, resolve, reject };
      if (this.#waiters.size < this.#max) this.#waiters.add(waiter);
      else reject(new CoterieError('ERR_OVERLOADED', { message: `${this.#max} reads wait for a revision` }));
      return () => this.#waiters.delete(waiter);
    });
    return applied.catch((error: unknown) => {
      if ((error as CoterieError).code !== 'ERR_TIMEOUT') throw error;
      const message = `revision ${revision} was not applied here before the deadline`;
      throw new CoterieError('ERR_TIMEOUT', { message });
    });
  }

  reached(revision: number): void {
    for (const waiter of this.#waiters) {
      if (waiter.revision > revision) continue;
      this.#waiters.delete(waiter);
      waiter.resolve(undefined);
    }
  }

  close(): void {
    this.#closed = true;
    for (const { reject } of this.#waiters) reject(closedError());
    this.#waiters.clear();
  }
}
