import { hasCode, invalid } from '@coterie/errors';
import { checkLeaseRequest } from '../../command/check-lease.js';
import type { CallControl } from '../../engine/engine.js';
import { replicatedLimits } from '../../limits.js';
import type { Entry } from '../entry.js';
import type { ExpireOptions } from '../extended-kv.js';
import type { AnyKv, Kv } from '../kv.js';
import type { Logger } from '../logger.js';
import { integer } from '../options/arguments.js';
import { options } from '../options/option-table.js';
import { controlOf } from '../options/call-control.js';
import { beforeSending, notSent } from '../outcome.js';
import { placeOf, type Place } from '../place.js';
import { Pacer } from '../runtime/pacing.js';
import { systemClock, systemRandom, systemScheduler } from '../runtime/system-time.js';
import { defaultKvLimits } from '../limits.js';
import { isOp, keepValueOp, op, smallValueCmp } from '../txn/operations.js';
import { deadline } from './update-key.js';
import { updateLoop, type UpdateSteps } from './update-loop.js';

/** A larger value is not sent twice, in the compare and in the put. */
const comparedBytesMax = replicatedLimits.valueBytes / 16;

/**
 * The largest value that one write rewrites. A session paces its writes by their size, and this one is tiny whatever it
 * costs: a burst on values of just 16 KiB would keep the session's lease renewals waiting for seconds.
 */
const keptBytesMax = 4 * 1024;

type RawKv = Kv<unknown, Uint8Array>;

/** What `expire` needs of its store. */
export interface ExpireContext extends Pick<Place, 'logger' | 'keepsValues' | 'isUpdating'> {
  readonly pacer: Pacer;
  readonly random: () => number;
  readonly attempts: number;
}

/** One validated call. */
interface ExpireCall {
  readonly key: unknown;
  /** Undefined for no expiry. */
  readonly ttlMs: number | undefined;
  readonly signal: AbortSignal | undefined;
  /** The control of the next step, with the time that is left. */
  readonly left: () => CallControl;
}

/** Implements `ExtendedKv.expire` on any `Kv`. On an application's own `Kv`, it reads the key and then writes it. */
export function expireKey(kv: AnyKv, key: unknown, opts: ExpireOptions, clock = systemClock): Promise<boolean> {
  return expireIn(placeOf(kv), kv, key, opts, clock);
}

/** {@link expireKey} for a wrapper that passes its transactions on to a view in this place. */
export function expireIn(
  { logger, keepsValues, isUpdating }: Place,
  kv: AnyKv,
  key: unknown,
  opts: ExpireOptions,
  clock = systemClock,
): Promise<boolean> {
  const pacer = new Pacer(clock, systemScheduler);
  const attempts = defaultKvLimits.updateAttempts;
  return expireWith(kv, key, opts, { pacer, random: systemRandom, attempts, logger, keepsValues, isUpdating });
}

/** Nothing may be awaited before the write is issued, or a later call could overtake it. */
export async function expireWith(
  kv: AnyKv,
  key: unknown,
  opts: ExpireOptions,
  context: ExpireContext,
): Promise<boolean> {
  const { pacer, logger, keepsValues, isUpdating } = context;
  const { ttlMs, control } = beforeSending(() => ({ ttlMs: checkedTtl(opts, logger), control: controlOf(opts) }));
  const call = { key, ttlMs, signal: control.signal, left: deadline(control, pacer) };
  const raw = kv.withEncoding({ value: 'bytes' }) as RawKv;
  // One write would overtake an update that is still reading, whose put then removes the TTL. And behind a batch of
  // updates, it could come too late.
  const isOneWrite = keepsValues !== undefined && keepsValues() !== false && !beforeSending(() => isUpdating?.(key));
  const existed = isOneWrite ? await writeOnce(raw, call) : undefined;
  return existed ?? readAndWrite(raw, call, context);
}

/** @returns whether the key existed, or undefined if nothing was changed and `readAndWrite` must take over */
async function writeOnce(raw: RawKv, { key, ttlMs, left }: ExpireCall): Promise<boolean | undefined> {
  const put = raw.op.put(key, new Uint8Array(0), { ttlMs });
  // A proxy of a view may have operations of its own. They would lose the flag, and store the empty value.
  if (!isOp(put)) return undefined;
  const exists = raw.cmp.version(key, '>', 0);
  const ifSmall = op.txn({ compare: [smallValueCmp(exists, keptBytesMax)], success: [keepValueOp(put)] });
  try {
    const done = await raw.txn({ compare: [exists], success: [ifSmall] }, left());
    if (!done.succeeded) return false;
    return done.results[0].succeeded ? true : undefined;
  } catch (error) {
    // The read reports an invalid key as `key`, and not as a part of this transaction.
    if (hasCode(error, 'ERR_FEATURE_LEVEL') || hasCode(error, 'ERR_INVALID_ARGUMENT')) return undefined;
    throw error;
  }
}

/**
 * Puts the key's stored bytes again with a new TTL, unless they have changed. It compares the value rather than the
 * revision, so that concurrent calls for one key, such as the requests of one web session, do not conflict.
 */
async function readAndWrite(
  raw: RawKv,
  { key, ttlMs, signal, left }: ExpireCall,
  { pacer, random, attempts }: ExpireContext,
): Promise<boolean> {
  let seen: Entry<unknown, Uint8Array> | undefined;
  const steps: UpdateSteps = {
    async read() {
      try {
        seen = await raw.get(key, left());
      } catch (error) {
        throw notSent(error);
      }
      return { revision: 0, entry: seen };
    },
    async put(_value, ifRevision) {
      const { value } = seen!;
      const unchanged =
        value.length <= comparedBytesMax ? raw.cmp.value(key, '==', value) : raw.cmp.modRevision(key, '==', ifRevision);
      const spec = { compare: [unchanged], success: [raw.op.put(key, value, { ttlMs })], failure: [raw.op.get(key)] };
      const { succeeded, revision, results } = await raw.txn(spec, left());
      if (succeeded) return { revision };
      seen = results[0];
      return { revision, refused: () => ({ revision, entry: seen }) };
    },
    pause: (ms) => pacer.sleep(ms, signal),
    random,
    remedy: 'on a large value or below feature level 10, expire reads first. Pass ttlMs to add or put instead',
  };
  return (await updateLoop(steps, (value) => value, attempts)).changed;
}

/** @returns undefined for no expiry */
function checkedTtl(opts: ExpireOptions, logger: Logger | undefined): number | undefined {
  const given = options(opts, 'expire', logger)?.ttlMs;
  if (given === undefined) throw invalid('ttlMs', 'is required: pass Infinity to remove the expiry');
  if (given === Infinity) return undefined;
  const ttlMs = integer(given, 'ttlMs', 1);
  checkLeaseRequest({ kind: 'grantLease', id: 0, ttlMs });
  return ttlMs;
}
