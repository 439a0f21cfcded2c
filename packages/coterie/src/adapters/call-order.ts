import { CoterieError } from '@coterie/errors';

/** A `refresh` reads a key and extends it with a compare-and-swap. */
type Kind = 'read' | 'refresh' | 'write';

/** The pending calls of one key. Each promise resolves when all calls of its kind so far have ended. */
interface Lane extends Partial<Record<Kind, Promise<unknown>>> {
  readonly key: string;
  calls: number;
  writes: number;
  /** What the last write had to wait for. */
  beforeWrite: unknown[];
}

/**
 * With more pending writes of a key, a write does not wait for the latest reads, which may then return its value. This
 * limits how many commits a call waits for, and lets the writes of a busy key share commits.
 */
const orderedWritesMax = 16;

/**
 * Applies an adapter's calls in call order, because libraries do not always await them. A `Kv` orders only its writes:
 * a read overtakes a pending write.
 */
export class CallOrder {
  readonly #lanes = new Map<string, Lane>();
  readonly #all: Partial<Record<Kind, Promise<unknown>>> = {};
  #clearing: Promise<unknown> | undefined;
  /** The error of the last call that timed out or found no leader. */
  #outage: CoterieError | undefined;

  /** Runs after the earlier calls that could conflict on these keys, and at once if there are none. */
  run<T>(kind: Kind, keys: readonly string[], work: () => Promise<T>, earlier: unknown[] = []): Promise<T> {
    if (this.#clearing !== undefined) earlier.push(this.#clearing);
    const lanes = keys.map((key) => {
      const lane: Lane = this.#lanes.get(key) ?? { key, calls: 0, writes: 0, beforeWrite: [] };
      this.#lanes.set(key, lane);
      if (kind === 'write' && lane.writes++ < orderedWritesMax) lane.beforeWrite = [lane.read, lane.refresh];
      if (lane.calls++ === 0) return lane;
      earlier.push(...(kind === 'write' ? lane.beforeWrite : [lane.write, kind === 'read' && lane.refresh]));
      return lane;
    });
    const result = this.#after(earlier, work);
    const release = (): void => {
      for (const lane of lanes) {
        if (kind === 'write') lane.writes--;
        if (--lane.calls === 0) this.#lanes.delete(lane.key);
      }
    };
    const ended = result.then(release, release);
    for (const lane of [this.#all, ...lanes]) lane[kind] = lane[kind]?.then(() => ended) ?? ended;
    return result;
  }

  /** Lists keys after all earlier writes. A listing can take long, so only a `clear` waits for it. */
  list<T>(work: () => Promise<T>): Promise<T> {
    return this.run('read', [], work, [this.#all.write, this.#all.refresh]);
  }

  /** Runs after all earlier calls and before all later ones, because a large range is deleted in several commits. */
  async clear(work: () => Promise<unknown>): Promise<void> {
    const result = this.#after([this.#clearing, ...Object.values(this.#all)], work);
    const release = (): void => {
      if (this.#clearing === ended) this.#clearing = undefined;
    };
    const ended: Promise<void> = (this.#clearing = result.then(release, release));
    await result;
  }

  /** Rejects a call that was waiting when another one met an outage. Otherwise their timeouts would add up. */
  async #after<T>(earlier: unknown[], work: () => Promise<T>): Promise<T> {
    const before = this.#outage;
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
