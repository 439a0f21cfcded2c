import { AsyncLocalStorage } from 'node:async_hooks';
import { CoterieError } from '@coterie/errors';
import type { Hold } from './hold.js';

/**
 * What runs inside a lock: the function that was given to `run`, and all that it calls, also after an `await`.
 *
 * Whoever asks for the same lock from inside would wait for itself. It is told so, or goes in where the lock is
 * reentrant; then one at a time, since `Promise.all` of two inner calls would put both inside together.
 */
export class CriticalSection {
  readonly lock: string;
  readonly store: object;
  readonly holding: Hold;
  #open = true;
  /** The end of the last one that went in from here. */
  #last: Promise<unknown> = Promise.resolve();
  /** Ends the stay of a handle that nobody has given back. */
  #dismiss: (() => void) | undefined;

  private constructor(store: object, lock: string, holding: Hold) {
    this.store = store;
    this.lock = lock;
    this.holding = holding;
  }

  /** Runs a function inside. @returns when it has ended, and all that went in from it */
  static async run<R>(
    { store, lock, holding }: Pick<CriticalSection, 'store' | 'lock' | 'holding'>,
    fn: () => R | PromiseLike<R>,
  ): Promise<R> {
    const section = new CriticalSection(store, lock, holding);
    const frame: Frame = { section, outer: firstOpen(current.getStore()) };
    try {
      return await current.run(frame, async () => fn());
    } finally {
      frame.section = undefined;
      frame.outer = firstOpen(frame.outer);
      section.#open = false;
      section.#dismiss?.();
      await section.#last;
    }
  }

  /** The innermost section of a lock that the caller is in. */
  static of(store: object, lock: string): CriticalSection | undefined {
    return CriticalSection.#all(store, lock).next().value;
  }

  /** How often the caller is in a lock that several hold. */
  static count(store: object, lock: string): number {
    return [...CriticalSection.#all(store, lock)].length;
  }

  /** From the innermost one on. */
  static *#all(store: object, lock: string): Generator<CriticalSection, undefined> {
    for (let frame = current.getStore(); frame !== undefined; frame = frame.outer) {
      const { section } = frame;
      // A task that has outlived its section, or has released the lock, is outside.
      const inside = section !== undefined && !section.holding.released;
      if (inside && section.store === store && section.lock === lock) yield section;
    }
    return undefined;
  }

  /** A handle that was taken from here is not given back yet. Whoever asks now may be the one that has it. */
  get hasHandle(): boolean {
    return this.#dismiss !== undefined;
  }

  /**
   * Goes in once all that went in before it from here have ended, and stays until the function is called that this
   * resolves to.
   *
   * @param isHandle somebody may forget it: it ends with the section
   */
  stay(isHandle: boolean): Promise<() => void> {
    return new Promise((inside) => {
      this.#last = this.#last.then(
        () =>
          new Promise<void>((end) => {
            const leave = () => {
              if (this.#dismiss === leave) this.#dismiss = undefined;
              end();
            };
            if (isHandle) this.#dismiss = leave;
            inside(leave);
            if (isHandle && !this.#open) leave();
          }),
      );
    });
  }
}

/**
 * The async context of a section. Every timer and promise created inside keeps it alive, so it is emptied and unlinked
 * when the section ends. Otherwise a poller that schedules its next round inside `run` would retain all earlier rounds.
 */
interface Frame {
  section: CriticalSection | undefined;
  outer: Frame | undefined;
}

const current = new AsyncLocalStorage<Frame>();

function firstOpen(innermost: Frame | undefined): Frame | undefined {
  let frame = innermost;
  while (frame !== undefined && frame.section === undefined) frame = frame.outer;
  return frame;
}

/** The error of whoever would wait for itself, or may. */
export function deadlock(
  name: string,
  why = 'is already held by the caller: pass the held lock down, or make it reentrant',
): CoterieError<'ERR_DEADLOCK'> {
  return new CoterieError('ERR_DEADLOCK', { message: `${name} ${why}`, outcome: 'not-applied' });
}
