import { onceAborted, type AnyKv } from '@coterie/kv';
import { placeIn } from './unfenced.js';
import { aborted } from './waiting.js';

/**
 * Leaves the application 1,024 of the calls that a client may have open. It is no lower, because a wait that reads late
 * can miss a state that lasts only briefly.
 */
const readingMax = 15_360;
/** So many may read even after all others have timed out. */
const readingMin = 512;

export type ReadOutcome = 'answered' | 'timed out' | 'failed';

/** Limits how many followers of keys read their state at once. The others take turns, in order. */
class ReadWindow {
  #limit = readingMax;
  #reading = 0;
  readonly #waiting = new Set<() => void>();

  /** Synchronous, so that a read which need not wait is sent before its caller's next write. */
  tryEnter(): boolean {
    if (this.#reading >= this.#limit) return false;
    this.#reading++;
    return true;
  }

  /** Call it after `tryEnter` has failed, with a signal that has not fired. @throws CoterieError ERR_ABORTED */
  enter(signal: AbortSignal): Promise<void> {
    return new Promise((resolve, reject) => {
      const admit = (): void => {
        unlisten();
        resolve();
      };
      this.#waiting.add(admit);
      const unlisten = onceAborted(signal, () => {
        this.#waiting.delete(admit);
        reject(aborted(signal));
      });
    });
  }

  /**
   * A read that has timed out counts as an open call until the member answers it. So it takes its turn away, and the
   * answers to later reads give the turns back.
   */
  leave(outcome: ReadOutcome): void {
    this.#reading--;
    if (outcome === 'timed out') this.#limit = Math.max(readingMin, this.#limit - 1);
    if (outcome === 'answered') this.#limit = Math.min(readingMax, this.#limit + 1);
    for (const admit of this.#waiting) {
      if (!this.tryEnter()) break;
      this.#waiting.delete(admit);
      admit();
    }
    if (outcome === 'answered' && this.#reading === 0) this.#limit = readingMax;
  }
}

const byStore = new WeakMap<object, ReadWindow>();

export function readWindowOf(kv: AnyKv): ReadWindow {
  const { store } = placeIn(kv);
  const window = byStore.get(store) ?? new ReadWindow();
  byStore.set(store, window);
  return window;
}
