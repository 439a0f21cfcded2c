import { CoterieError } from '@coterie/errors';
import type { BinaryKey } from '../command/binary-key.js';
import type { RawEntry } from '../command/operation.js';
import type { CallControl, KvEngine, RangeRequest, ReadRequest } from '../engine/engine.js';

/** Concurrent gets on an engine that cannot read several keys at once. */
const concurrentGets = 64;
/** How often `ttl` reads again after the key has changed its lease. */
const ttlAttempts = 32;

/** An engine that ignores `keys` answers with the first key. */
function keysRequest(keys: readonly BinaryKey[], read: ReadRequest): RangeRequest {
  const start = keys[0]!;
  const range = { start, end: `${start}\0` };
  return { range, keys, limit: 0, reverse: false, keysOnly: false, countOnly: false, ...read };
}

/**
 * Reads keys at one revision.
 *
 * @param left returns the remaining time of the call
 */
export async function readKeys(
  engine: KvEngine,
  keys: readonly BinaryKey[],
  read: ReadRequest,
  left: () => CallControl,
): Promise<(RawEntry | undefined)[]> {
  if (keys.length === 0) return [];
  const distinct = [...new Set(keys)];
  const { entries, revision, byKeys } = await engine.range(keysRequest(distinct, read), left());
  const found = new Map<BinaryKey, RawEntry | undefined>(entries.map((entry) => [entry.key, entry]));
  for (let at = 1; byKeys !== true && at < distinct.length; at += concurrentGets) {
    const get = async (key: BinaryKey): Promise<void> => {
      found.set(key, (await engine.get({ ...read, key, revision }, left())).entry);
    };
    await Promise.all(distinct.slice(at, at + concurrentGets).map(get));
  }
  return keys.map((key) => found.get(key));
}

/** Reads the remaining time of a key. See `Kv.ttl`. */
export async function readTtl(engine: KvEngine, key: BinaryKey, left: () => CallControl): Promise<number | undefined> {
  const request = { ...keysRequest([key], { consistency: 'linearizable' }), keysOnly: true, ttl: true };
  for (let attempt = 0; attempt < ttlAttempts; attempt++) {
    const { entries, remainingMs } = await engine.range(request, left());
    const id = entries[0]?.lease;
    if (id === undefined) return undefined;
    if (id === 0) return Infinity;
    const ms = remainingMs ?? (await engine.lease({ id }, left()))?.remainingMs;
    if (ms !== undefined) return ms;
  }
  throw new CoterieError('ERR_CONFLICT', { message: `the key changed its lease during each of ${ttlAttempts} reads` });
}
