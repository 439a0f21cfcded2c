import { CoterieError } from '@coterie/errors';
import type { Hold } from './hold.js';
import { TransientContext } from './system-context.js';

/**
 * The code that runs under a lock: the function passed to `run` and everything it calls, also after an `await`.
 *
 * Acquiring the same lock from inside would deadlock. That throws, unless the lock is reentrant. Reentrant holders are
 * serialized, because `Promise.all` of two inner calls would otherwise run both at once.
 */
export class CriticalSection {
  readonly lock: string;
  readonly store: object;
  readonly holding: Hold;
  #open = true;
  /** Resolves when the last reentrant holder has ended. */
  #last: Promise<unknown> = Promise.resolve();
  /** Ends the hold of an unreleased handle. */
  #dismiss: (() => void) | undefined;

  private constructor(store: object, lock: string, holding: Hold) {
    this.store = store;
    this.lock = lock;
    this.holding = holding;
  }

  /** Runs a function in a new section. Resolves when it and all its reentrant holders have ended. */
  static async run<R>(
    { store, lock, holding }: Pick<CriticalSection, 'store' | 'lock' | 'holding'>,
    fn: () => R | PromiseLike<R>,
  ): Promise<R> {
    const section = new CriticalSection(store, lock, holding);
    const frame: Frame = { section, outer: firstOpen(current.value) };
    try {
      return await current.run(frame, fn);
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

  /** How many times the caller holds a shared lock. */
  static count(store: object, lock: string): number {
    return [...CriticalSection.#all(store, lock)].length;
  }

  /** The caller's sections of a lock, innermost first. */
  static *#all(store: object, lock: string): Generator<CriticalSection, undefined> {
    for (let frame = current.value; frame !== undefined; frame = frame.outer) {
      const { section } = frame;
      // A task that has outlived its section, or has released the lock, is outside.
      const inside = section !== undefined && !section.holding.released;
      if (inside && section.store === store && section.lock === lock) yield section;
    }
    return undefined;
  }

  /** Whether a handle acquired in this section is still held. A new request may come from its holder. */
  get hasHandle(): boolean {
    return this.#dismiss !== undefined;
  }

  /**
   * Waits for the earlier reentrant holders, then resolves with the release function.
   *
   * @param isHandle the caller may forget to release it, so it ends with the section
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

const current = new TransientContext<Frame>();

function firstOpen(innermost: Frame | undefined): Frame | undefined {
  let frame = innermost;
  while (frame !== undefined && frame.section === undefined) frame = frame.outer;
  return frame;
}

/** The error for an acquisition that would, or might, wait for its own caller. */
export function deadlock(
  name: string,
  why = 'is already held by the caller: pass the held lock down, or make it reentrant',
): CoterieError<'ERR_DEADLOCK'> {
  return new CoterieError('ERR_DEADLOCK', { message: `${name} ${why}`, outcome: 'not-applied' });
}
