import { invalidWrite } from '@coterie/errors';
import type { AnyKv } from '@coterie/kv';
import { optionsOf } from '../kernel/arguments.js';
import { backgroundOf, type Background, type BackgroundOptions } from '../kernel/background.js';
import { keyOf } from '../kernel/names.js';
import { integerIn, numberIn, yearMs } from '../kernel/numbers.js';

/** Options of `createRateLimiter`. Use the same ones in every process. */
export interface RateLimiterOptions extends BackgroundOptions {
  /** Limiters with the same name share their limits. */
  name: string;
  /** The permits that each key gains per `perMs`. */
  rate: number;
  /** The period of `rate`, in ms. Default 1,000. */
  perMs?: number | undefined;
  /** The most permits that a key can save up. Default: `rate`, rounded up. */
  burst?: number | undefined;
  /**
   * `'exact'` (default; alias `'strict'`) commits every take. `'leased'` reserves blocks of permits and spends them in
   * memory, so a window can exceed the limit by `blockSize` per process.
   */
  mode?: 'exact' | 'strict' | 'leased' | undefined;
  /** In leased mode, the largest block. Default: the permits of `leaseMs`, at most a quarter of `burst`. */
  blockSize?: number | undefined;
  /** In leased mode, how long a block can be spent, in ms. Default 250. */
  leaseMs?: number | undefined;
  /** The answer while the cluster is unavailable. Default `'deny'`. */
  onUnavailable?: 'deny' | 'allow' | 'local' | undefined;
  /** With `'local'`, the fraction of `rate` and `burst` that this process allows. Default 1/3. */
  localShare?: number | undefined;
  /** How long a take waits for the cluster before `onUnavailable` applies, in ms. Default 2,000. */
  timeoutMs?: number | undefined;
}

/** A refill rate and a capacity. */
export interface Limit {
  readonly permitsPerMs: number;
  readonly burst: number;
}

/** Checked {@link RateLimiterOptions}. */
export interface LimiterSettings extends Background, Limit {
  readonly name: string;
  readonly prefix: string;
  /** 0 in exact mode. */
  readonly blockSize: number;
  readonly leaseMs: number;
  readonly onUnavailable: 'deny' | 'allow' | 'local';
  readonly local: Limit;
  readonly timeoutMs: number;
}

const permitsMax = 1e9;

/** @throws CoterieError ERR_INVALID_ARGUMENT */
export function limiterSettings(kv: AnyKv, opts: RateLimiterOptions): LimiterSettings {
  const leased = ['blockSize', 'leaseMs'] as const;
  const outage = ['onUnavailable', 'localShare', 'timeoutMs'] as const;
  const given = optionsOf(opts, ['name', 'rate', 'perMs', 'burst', 'mode', ...leased, ...outage, 'logger', 'clock']);
  const prefix = `${keyOf('limiter', given.name!)}/`;
  const rate = numberIn(given.rate, 'rate', 1 / permitsMax, permitsMax);
  const { perMs = 1_000, burst = Math.ceil(rate), mode = 'exact', leaseMs = 250 } = given;
  const { onUnavailable = 'deny', localShare = 1 / 3, timeoutMs = 2_000 } = given;
  const permitsPerMs = rate / numberIn(perMs, 'perMs', 1, yearMs);
  if (integerIn(burst, 'burst', 1, permitsMax) / permitsPerMs > 10 * yearMs)
    throw invalidWrite('rate', 'is too low: it must refill the burst within 10 years');
  if (!['exact', 'strict', 'leased'].includes(mode)) throw invalidWrite('mode', "must be 'exact' or 'leased'");
  if (!['deny', 'allow', 'local'].includes(onUnavailable))
    throw invalidWrite('onUnavailable', "must be 'deny', 'allow' or 'local'");
  for (const option of leased)
    if (mode !== 'leased' && given[option] !== undefined) throw invalidWrite(option, "requires mode: 'leased'");
  numberIn(leaseMs, 'leaseMs', 1, yearMs);
  numberIn(localShare, 'localShare', 1 / permitsMax, 1);
  const { blockSize = Math.max(1, Math.floor(Math.min(burst / 4, permitsPerMs * leaseMs))) } = given;
  return {
    ...backgroundOf(kv, given),
    name: given.name!,
    prefix,
    permitsPerMs,
    burst,
    leaseMs,
    onUnavailable,
    blockSize: mode === 'leased' ? integerIn(blockSize, 'blockSize', 1, burst) : 0,
    local: { permitsPerMs: permitsPerMs * localShare, burst: Math.max(1, burst * localShare) },
    timeoutMs: numberIn(timeoutMs, 'timeoutMs', 1, yearMs),
  };
}
