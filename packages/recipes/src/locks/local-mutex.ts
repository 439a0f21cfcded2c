import { CoterieError } from '@coterie/errors';
import type { AnyKv } from '@coterie/kv';
import type { Call } from '../kernel/call.js';
import { placeIn } from '../kernel/unfenced.js';

/** The maximum number of local waiters per lock. */
const waitersMax = 10_000;

const byStore = new WeakMap<object, Map<string, LocalMutex>>();

/** The mutex that this process has for a key of a store. Enter it at once: a free one is forgotten. */
export function localMutexOf(kv: AnyKv, key: string): LocalMutex {
  const { store, namespace } = placeIn(kv);
  const all = byStore.get(store) ?? new Map<string, LocalMutex>();
  byStore.set(store, all);
  const known = all.get(namespace + key) ?? new LocalMutex(() => all.delete(namespace + key));
  all.set(namespace + key, known);
  return known;
}

/** A FIFO mutex for the callers in this process. */
export class LocalMutex {
  /** How long successive callers have asked the cluster in vain. Valid while `answeredWrites` returns `answered`. */
  silence: { readonly ms: number; readonly answered: number | undefined } | undefined;
  readonly #onFree: () => void;
  #last: Promise<unknown> = Promise.resolve();
  /** The holder and the waiters. */
  #count = 0;

  /** @param onFree called when there is no holder and no waiter left */
  constructor(onFree: () => void) {
    this.#onFree = onFree;
  }

  get free(): boolean {
    return this.#count === 0;
  }

  /**
   * Waits for its turn.
   *
   * @returns the release function, which is idempotent
   * @throws CoterieError ERR_TIMEOUT, ERR_ABORTED, ERR_OVERLOADED
   */
  async enter(name: string, call: Call, limit: number = waitersMax): Promise<() => void> {
    if (this.#count > limit) {
      const message = `${limit} callers in this process are already waiting for ${name}`;
      throw new CoterieError('ERR_OVERLOADED', { message, outcome: 'not-applied' });
    }
    this.#count++;
    const before = this.#last;
    let open!: () => void;
    const passed = new Promise<void>((resolve) => (open = resolve));
    // After a caller gives up, the next one still waits for all earlier callers.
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
