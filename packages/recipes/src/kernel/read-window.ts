import { onceAborted, type AnyKv } from '@coterie/kv';
import { placeIn } from './unfenced.js';
import { aborted } from './waiting.js';

/**
 * Leaves the application 1,024 of the calls that a client may have open. It is no lower, because a wait that reads late
 * can miss a state that lasts only briefly.
 */
const readingMax = 15_360;

/** Limits how many followers of keys read their state at once. The others take turns, in order. */
class ReadWindow {
  #free = readingMax;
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
        this.#waiting.delete(admit);
        reject(aborted(signal));
      });
    });
  }

  leave(): void {
    const [next] = this.#waiting;
    if (next !== undefined && this.#waiting.delete(next)) next();
    else this.#free++;
  }
}

const byStore = new WeakMap<object, ReadWindow>();

export function readWindowOf(kv: AnyKv): ReadWindow {
  const { store } = placeIn(kv);
  const window = byStore.get(store) ?? new ReadWindow();
  byStore.set(store, window);
  return window;
}
