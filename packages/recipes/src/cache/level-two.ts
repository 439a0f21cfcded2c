import { describeThrown } from '@coterie/errors';
import { Call } from '../kernel/call.js';
import { escaped } from '../kernel/names.js';
import { warn } from '../kernel/report.js';
import { wallTime } from '../kernel/system-clock.js';
import type { CacheSettings, CacheStore } from './cache-options.js';
import type { CachedValue } from './cached-value.js';
import type { InvalidationLog, Stamp } from './invalidation-log.js';

interface StoredEntry extends Stamp {
  readonly text: string;
  /** Wall-clock time, so a difference between the machines' clocks shifts the expiry. Invalidation uses no clock. */
  readonly freshUntilMs: number;
}

/** The longest wait for one operation. */
const timeoutMs = 1_000;
/** How long an operation that failed is skipped. */
const restMs = 5_000;
const epochUseMsMin = 1_000;

type Operation = 'get' | 'set' | 'delete' | 'epoch';

/** The shared level. It is only an optimization: a failure is logged and counts as a miss. */
export class LevelTwo {
  readonly #store: CacheStore;
  readonly #log: InvalidationLog;
  readonly #settings: CacheSettings;
  readonly #prefix: string;
  readonly #restUntilMs = new Map<Operation, number>();
  #epoch: { readonly stamp: Promise<Stamp | undefined>; readonly untilMs: number; name?: string } | undefined;

  constructor(store: CacheStore, log: InvalidationLog, settings: CacheSettings, namespace: string) {
    this.#store = store;
    this.#log = log;
    this.#settings = settings;
    this.#prefix = `coterie/${escaped(namespace)}/${escaped(settings.name)}/`;
  }

  /** Returns an entry that has not expired, and was not invalidated up to `revision`. */
  get(id: string, revision: number): Promise<CachedValue | undefined> {
    return this.#attempt('get', async (call) => {
      const entry = parseEntry(await this.#store.get(this.#prefix + id));
      if (entry === undefined) return undefined;
      const verdict = await this.#log.check(id, entry, revision, call);
      if (verdict === 'no-epoch' && entry.epoch === this.#epoch?.name) this.endEpoch();
      const { ttlMs, staleWhileRevalidateMs } = this.#settings;
      const freshMs = Math.min(ttlMs, entry.freshUntilMs - wallTime(this.#settings.clock));
      return verdict === 'valid' && freshMs + staleWhileRevalidateMs > 0 ? { text: entry.text, freshMs } : undefined;
    });
  }

  async set(id: string, { text, freshMs }: CachedValue, { epoch, revision }: Stamp): Promise<void> {
    if (text === undefined) return;
    const entry: StoredEntry = { epoch, revision, freshUntilMs: wallTime(this.#settings.clock) + freshMs, text };
    const ttlMs = Math.max(1, Math.ceil(freshMs + this.#settings.staleWhileRevalidateMs));
    await this.#attempt('set', () => this.#store.set(this.#prefix + id, JSON.stringify(entry), ttlMs));
  }

  /** Removes an entry. Invalidation does not depend on this: the tombstone has already made the entry invalid. */
  async delete(id: string): Promise<void> {
    await this.#attempt('delete', () => this.#store.delete(this.#prefix + id));
  }

  /** Returns this process's epoch. It is used for one entry lifetime and exists for two, so it outlives its entries. */
  epoch(revision: number): Promise<Stamp | undefined> {
    const { clock, ttlMs, staleWhileRevalidateMs } = this.#settings;
    if (this.#epoch !== undefined && clock.now() < this.#epoch.untilMs) return this.#epoch.stamp;
    const useMs = Math.ceil(Math.max(epochUseMsMin, ttlMs + staleWhileRevalidateMs));
    const unique = `${Math.floor(wallTime(this.#settings.clock))}-${revision}`;
    const stamp = this.#attempt('epoch', (call) => this.#log.beginEpoch(unique, 2 * useMs, call));
    const epoch = (this.#epoch = { stamp, untilMs: clock.now() + useMs });
    void stamp.then((begun) => {
      if (begun !== undefined) Object.assign(epoch, { name: begun.epoch });
      else if (this.#epoch === epoch) this.endEpoch();
    });
    return stamp;
  }

  /** Call when the epoch may have been deleted. */
  endEpoch(): void {
    this.#epoch = undefined;
  }

  async #attempt<T>(operation: Operation, work: (call: Call) => T | Promise<T>): Promise<T | undefined> {
    const { clock, logger, name } = this.#settings;
    if (clock.now() < (this.#restUntilMs.get(operation) ?? -Infinity)) return undefined;
    try {
      const call = new Call({ timeoutMs }, clock);
      return await call.wait(Promise.resolve(work(call)));
    } catch (error) {
      this.#restUntilMs.set(operation, clock.now() + restMs);
      warn(logger, { cache: name, operation, error: describeThrown(error) }, 'an operation of cache level 2 failed');
      return undefined;
    }
  }
}

/** Returns undefined for anything that a cache did not write. */
function parseEntry(stored: unknown): StoredEntry | undefined {
  if (typeof stored !== 'string') return undefined;
  try {
    const entry = JSON.parse(stored) as StoredEntry;
    JSON.parse(entry.text);
    const numbers = Number.isSafeInteger(entry.revision) && Number.isFinite(entry.freshUntilMs);
    return numbers && typeof entry.text === 'string' && /^[\d/-]{1,100}$/.test(entry.epoch) ? entry : undefined;
  } catch {
    return undefined;
  }
}
