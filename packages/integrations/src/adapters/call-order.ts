import { CoterieError } from '@coterie/errors';
import type { Kv } from '@coterie/kv';
import { TaskScope } from '@coterie/recipes/runtime';

/** A `refresh` reads a key and extends it with a compare-and-swap. */
type Kind = 'read' | 'refresh' | 'write';

/** Pending changes. Each promise resolves when all calls of its kind so far have ended. */
interface Lane extends Partial<Record<Kind, Promise<unknown>>> {
  calls: number;
}

/**
 * Makes an adapter read its own writes, because libraries do not always await them. A `Kv` keeps its writes in order
 * and finishes them when it closes, so a write waits for nothing but a `clear`.
 */
export class CallOrder {
  readonly #kv: Kv;
  readonly #lanes = new Map<string, Lane>();
  readonly #all: Partial<Lane> = {};
  #clearing: Promise<unknown> | undefined;
  /** The error of the last call that timed out or found no leader. */
  #outage: CoterieError | undefined;

  constructor(kv: Kv) {
    this.#kv = kv;
  }

  /** Runs after the earlier calls that it must see, and at once if there are none. */
  run<T>(kind: Kind, keys: readonly string[], work: () => Promise<T>): Promise<T> {
    const pending = kind === 'write' ? [] : keys.flatMap((key) => this.#lanes.get(key) ?? []);
    const earlier = pending.flatMap(({ write, refresh }) => (kind === 'read' ? [write, refresh] : [write]));
    const result = this.#after(earlier, work);
    if (kind === 'read') return result;
    const release = (): void => {
      for (const key of keys) if (--this.#lanes.get(key)!.calls === 0) this.#lanes.delete(key);
    };
    const ended = result.then(release, release);
    const lanes = keys.map((key) => {
      const lane: Lane = this.#lanes.get(key) ?? { calls: 0 };
      this.#lanes.set(key, lane);
      lane.calls++;
      return lane;
    });
    for (const lane of [this.#all, ...lanes]) lane[kind] = lane[kind]?.then(() => ended) ?? ended;
    return result;
  }

  /** Lists keys after all earlier writes. */
  list<T>(work: () => Promise<T>): Promise<T> {
    return this.#after([this.#all.write, this.#all.refresh], work);
  }

  /** Runs before all later calls, because a large range is deleted in several commits. */
  async clear(work: () => Promise<unknown>): Promise<void> {
    // The writes that wait for `ended` are sent before the scope has closed.
    const scope = new TaskScope((): unknown => ended).closeWith(this.#kv, 'resources');
    const result = this.#after([], work);
    const ended: Promise<unknown> = (this.#clearing = Promise.allSettled([result]));
    await ended;
    if (this.#clearing === ended) this.#clearing = undefined;
    scope.detach();
    await result;
  }

  /** Rejects a call that was waiting when another one met an outage. Otherwise their timeouts would add up. */
  async #after<T>(earlier: unknown[], work: () => Promise<T>): Promise<T> {
    const before = this.#outage;
    // Awaited directly, so that all waiting writes are sent before the caller of `clear` continues.
    if (this.#clearing !== undefined) await this.#clearing;
    if (earlier.length > 0) await Promise.all(earlier);
    const cause = this.#outage;
    if (cause !== undefined && cause !== before) {
      const message = `the call was not sent, because another one failed while it waited: ${cause.message}`;
      throw new CoterieError(cause.code, { message, cause, outcome: 'not-applied' });
    }
    return work().catch((error: unknown) => {
      if (error instanceof CoterieError && ['ERR_TIMEOUT', 'ERR_NO_LEADER'].includes(error.code)) this.#outage = error;
      throw error;
    });
  }
}
