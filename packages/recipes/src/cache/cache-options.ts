import { invalidWrite } from '@coterie/errors';
import { isPlainObject, type AnyKv } from '@coterie/kv';
import { checkFunction, checkObject, optionsOf } from '../kernel/arguments.js';
import { backgroundOf, type Background, type BackgroundOptions } from '../kernel/background.js';
import { keyOf } from '../kernel/names.js';
import { integerIn, numberIn, yearMs } from '../kernel/numbers.js';

/** A shared store for level 2, such as a `Keyv`. The cache stores strings in it. Methods may return promises. */
export interface CacheStore {
  get(key: string): unknown;
  set(key: string, value: string, ttlMs: number): unknown;
  delete(key: string): unknown;
}

/** Reads a value from its source, or returns `undefined` if there is none. The signal aborts at `loadTimeoutMs`. */
export type CacheLoader<V> = (
  key: string,
  context: { readonly signal: AbortSignal },
) => V | undefined | PromiseLike<V | undefined>;

/** Options of `createCache`. Times are in ms. */
export interface CacheOptions<V> extends BackgroundOptions {
  /** Caches with the same name share their invalidations. */
  name: string;
  /** Called on a miss. Without it, a miss returns `undefined`. */
  load?: CacheLoader<V> | undefined;
  /** How long a value is fresh. Default 60,000. */
  ttlMs?: number | undefined;
  /** How long after `ttlMs` a value is still returned while it is reloaded in the background. Default 0. */
  staleWhileRevalidateMs?: number | undefined;
  /** How long level 1 remembers that `load` returned `undefined`. Default 0. */
  negativeTtlMs?: number | undefined;
  /** Shortens each `ttlMs` by a random fraction up to this, so that entries do not expire together. Default 0. */
  jitter?: number | undefined;
  /** Process memory: the most entries (default 10,000), and the longest time that one is kept (default: no limit). */
  l1?: { max?: number | undefined; ttlMs?: number | undefined } | undefined;
  /** A store that all processes share. Default: none. */
  l2?: CacheStore | undefined;
  /**
   * How long cached values are returned without contact to a quorum. After that, every `get` calls `load`. Default
   * 5,000. `Infinity` keeps returning them until they expire.
   */
  maxStaleMs?: number | undefined;
  /** How long a load may take before its callers get `ERR_TIMEOUT`. Default 30,000. */
  loadTimeoutMs?: number | undefined;
}

/** Checked {@link CacheOptions}. */
export interface CacheSettings extends Background {
  readonly name: string;
  readonly prefix: string;
  readonly load: CacheLoader<unknown> | undefined;
  readonly ttlMs: number;
  readonly staleWhileRevalidateMs: number;
  readonly negativeTtlMs: number;
  readonly jitter: number;
  readonly l1Max: number;
  readonly l1TtlMs: number;
  readonly l2: CacheStore | undefined;
  readonly maxStaleMs: number;
  readonly loadTimeoutMs: number;
}

/** A `Map` holds at most 2^24 entries. */
const entriesMax = 10_000_000;

/** @throws CoterieError ERR_INVALID_ARGUMENT */
export function cacheSettings(kv: AnyKv, opts: CacheOptions<unknown>): CacheSettings {
  const lifetimes = ['ttlMs', 'staleWhileRevalidateMs', 'negativeTtlMs', 'jitter'] as const;
  const timeouts = ['maxStaleMs', 'loadTimeoutMs'] as const;
  const given = optionsOf(opts, ['name', 'load', ...lifetimes, 'l1', 'l2', ...timeouts, 'logger', 'clock']);
  const prefix = `${keyOf('cache', given.name!)}/`;
  const { load, l1 = {}, l2, ttlMs = 60_000, staleWhileRevalidateMs = 0, negativeTtlMs = 0, jitter = 0 } = given;
  const { maxStaleMs = 5_000, loadTimeoutMs = 30_000 } = given;
  if (load !== undefined) checkFunction(load, 'load');
  if (l2 !== undefined) checkObject(l2, 'l2', ['get', 'set', 'delete']);
  if (!isPlainObject(l1)) throw invalidWrite('l1', 'must be a plain object, such as { max: 1000 }');
  const { max = 10_000, ttlMs: l1TtlMs = Infinity } = optionsOf(given.l1, ['max', 'ttlMs']);
  return {
    ...backgroundOf(kv, given),
    name: given.name!,
    prefix,
    load,
    l2,
    ttlMs: numberIn(ttlMs, 'ttlMs', 1, yearMs),
    staleWhileRevalidateMs: numberIn(staleWhileRevalidateMs, 'staleWhileRevalidateMs', 0, yearMs),
    negativeTtlMs: numberIn(negativeTtlMs, 'negativeTtlMs', 0, yearMs),
    jitter: numberIn(jitter, 'jitter', 0, 1),
    l1Max: integerIn(max, 'l1.max', 1, entriesMax),
    l1TtlMs: numberIn(l1TtlMs, 'l1.ttlMs', 1, Infinity),
    maxStaleMs: numberIn(maxStaleMs, 'maxStaleMs', 100, Infinity),
    loadTimeoutMs: numberIn(loadTimeoutMs, 'loadTimeoutMs', 1, Infinity),
  };
}
