import { onceAborted, type AnyKv } from '@coterie/kv';
import { placeIn } from './unfenced.js';
import { aborted } from './waiting.js';

/**
 * Leaves the application 1,024 of the calls that a client may have open. It is no lower, because a wait that reads late
 * can miss a state that lasts only briefly.
 */
const readingMax = 15_360;
/** So many turns go on even if all reads time out. */
const readingMin = 512;

/** Limits how many followers of keys read their state at once. The others take turns, in order. */
class ReadWindow {
  #free = readingMax;
  /** The turns that timed-out reads keep while others are queued. */
  #kept = 0;
  readonly #waiting = new Set<() => void>();

  /** Synchronous, so that a read which need not wait is sent before its caller's next write. */
  tryEnter(): boolean {
    if (this.#free === 0) return false;
    this.#free--;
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
        this.#dequeue(admit);
        reject(aborted(signal));
      });
    });
  }

  /**
   * A timed-out read counts as an open call until the member answers it, so its successor would take one of the
   * application's calls. Its turn is kept only while there is a queue, so that a smaller burst never reads late.
   */
  leave(timedOut: boolean): void {
    const [next] = this.#waiting;
    if (next === undefined) this.#free++;
    else if (timedOut && this.#kept < readingMax - readingMin) this.#kept++;
    else {
      this.#dequeue(next);
      next();
    }
  }

  #dequeue(admit: () => void): void {
    this.#waiting.delete(admit);
    if (this.#waiting.size > 0) return;
    this.#free += this.#kept;
    this.#kept = 0;
  }
}

const byStore = new WeakMap<object, ReadWindow>();

export function readWindowOf(kv: AnyKv): ReadWindow {
  const { store } = placeIn(kv);
  const window = byStore.get(store) ?? new ReadWindow();
  byStore.set(store, window);
  return window;
}
