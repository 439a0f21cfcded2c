import { CoterieError } from '@coterie/errors';
import type { Call } from '../kernel/call.js';

/** Callers of this process that may wait for one lock. */
const waitersMax = 10_000;

/** Lets callers of this process through one at a time, in the order in which they came. */
export class LocalMutex {
  readonly #onFree: () => void;
  #last: Promise<unknown> = Promise.resolve();
  /** Inside, or waiting. */
  #count = 0;

  /** @param onFree nobody is there any more */
  constructor(onFree: () => void) {
    this.#onFree = onFree;
  }

  get free(): boolean {
    return this.#count === 0;
  }

  /**
   * Waits for its turn.
   *
   * @returns what lets the next one through; to be called once or more
   * @throws CoterieError ERR_TIMEOUT, ERR_ABORTED, ERR_OVERLOADED
   */
  async enter(name: string, call: Call): Promise<() => void> {
    if (this.#count > waitersMax) {
      const message = `${waitersMax} callers in this process are already waiting for ${name}`;
      throw new CoterieError('ERR_OVERLOADED', { message, outcome: 'not-applied' });
    }
    this.#count++;
    const before = this.#last;
    let open!: () => void;
    const passed = new Promise<void>((resolve) => (open = resolve));
    // Whoever gives up goes as well, and the next one waits on for those before both.
    this.#last = before.then(() => passed);
    let left = false;
    const leave = () => {
      if (left) return;
      left = true;
      open();
      if (--this.#count === 0) this.#onFree();
    };
    try {
      await call.wait(before);
    } catch (error) {
      leave();
      throw error;
    }
    return leave;
  }
}
