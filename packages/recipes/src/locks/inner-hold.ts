import { onceAborted } from '@coterie/kv';
import { lockLost } from '../kernel/errors.js';
import type { Hold } from '../kernel/hold.js';
import type { RecipeClock } from '../kernel/system-clock.js';

/** A nested hold of a reentrant lock. Releasing it ends only this hold. It is lost together with the outer one. */
export class InnerHold implements Hold {
  readonly mode: Hold['mode'];
  readonly name: string;
  readonly token: number;
  readonly clock: RecipeClock;
  readonly #outer: Hold;
  readonly #end: () => void;
  /** Whether it was held at its release. */
  #released: boolean | undefined;
  #abort: AbortController | undefined;
  #unlisten: (() => void) | undefined;

  /** @param end called once, at the release */
  constructor(outer: Hold, end: () => void = () => undefined) {
    this.mode = outer.mode;
    this.name = outer.name;
    this.token = outer.token;
    this.clock = outer.clock;
    this.#outer = outer;
    this.#end = end;
  }

  get signal(): AbortSignal {
    if (this.#abort === undefined) {
      const { signal } = this.#outer;
      const abort = new AbortController();
      const lost = () => abort.abort(signal.reason);
      if (this.released) abort.abort(this.#over());
      else if (signal.aborted) lost();
      else this.#unlisten = onceAborted(signal, lost);
      this.#abort = abort;
    }
    return this.#abort.signal;
  }

  get held(): boolean {
    return !this.released && this.#outer.held;
  }

  get released(): boolean {
    return this.#released !== undefined;
  }

  #over(): Error {
    return lockLost(this.name, 'it was released');
  }

  remainingMs(): number {
    return this.released ? 0 : this.#outer.remainingMs();
  }

  assertHeld(): void {
    if (this.released) throw this.#over();
    this.#outer.assertHeld();
  }

  cmp(): ReturnType<Hold['cmp']> {
    // The outer hold's entry still exists, so the store would accept the compare.
    if (this.released) throw this.#over();
    return this.#outer.cmp();
  }

  lost(why: string): void {
    this.#outer.lost(why);
  }

  stopWork(reason: unknown): void {
    this.#outer.stopWork(reason);
  }

  during<T>(work: Promise<T>): Promise<T> {
    return work;
  }

  release(): Promise<boolean> {
    if (this.#released === undefined) {
      this.#released = this.#outer.held;
      this.#unlisten?.();
      this.#abort?.abort(this.#over());
      this.#end();
    }
    return Promise.resolve(this.#released);
  }

  async close(): Promise<void> {
    await this.release();
  }
}
