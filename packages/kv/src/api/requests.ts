import { invalid } from '@coterie/errors';
import type { BinaryKey } from '../command/binary-key.js';
import type { WriteRequest } from '../command/operation.js';
import type {
  Consistency,
  GetRequest,
  IterateRequest,
  RangeRequest,
  ReadRequest,
  WatchRequest,
} from '../engine/engine.js';
import { choice, flag, integer, isPlainObject, kindOf, optionalInteger } from './options/arguments.js';
import { options } from './options/option-table.js';
import { mergeRanges } from '../command/key-range.js';
import type { GetOptions, PutOptions, RangeOptions } from './kv.js';
import { checkLeaseRequest } from '../command/check-lease.js';
import { leaseChoice, type NewLeaseOptions } from './lease/lease.js';
import { tooLarge, type ViewCodec } from './encoding/view-codec.js';
import type { WatchOptions } from './watch/watch.js';

/** These functions build validated, encoded requests. They throw CoterieError ERR_INVALID_ARGUMENT or ERR_TOO_LARGE. */

const latest: ReadRequest = Object.freeze({ consistency: 'linearizable' });

export function putRequest(
  codec: ViewCodec,
  key: unknown,
  value: unknown,
  given: PutOptions | undefined,
): WriteRequest {
  const binary = codec.key(key, 'key');
  const bytes = codec.value(value, 'value');
  const opts = options(given, 'put');
  if (opts === undefined) return { kind: 'put', key: binary, value: bytes, prev: false };
  const lease = leaseChoice(opts);
  const prev = flag(opts.prev, 'prev');
  const ifRevision = optionalInteger(opts.ifRevision, 'ifRevision', 0);
  return ifRevision === undefined
    ? { kind: 'put', key: binary, value: bytes, prev, ...lease }
    : { kind: 'put', key: binary, value: bytes, prev, ifRevision, ...lease };
}

/** The validated options of a new lease. */
export function grantOf(given: NewLeaseOptions): { id: number; ttlMs: number; keepAlive: boolean } {
  const opts = options(given, 'lease');
  const ttlMs = integer(opts?.ttlMs, 'ttlMs', 1);
  const id = optionalInteger(opts?.id, 'id', 1) ?? 0;
  const keepAlive = opts?.keepAlive === undefined || flag(opts.keepAlive, 'keepAlive');
  checkLeaseRequest({ kind: 'grantLease', id, ttlMs });
  return { id, ttlMs, keepAlive };
}

export function deleteRequest(
  codec: ViewCodec,
  what: unknown,
  given: { prev?: boolean | undefined; ifRevision?: number | undefined } | undefined,
): WriteRequest {
  const ranged = isPlainObject(what);
  const range = codec.target(what, ranged ? 'range' : 'key');
  const opts = options(given, ranged ? 'delete of a range' : 'delete');
  const prev = flag(opts?.prev, 'prev');
  const ifRevision = optionalInteger(opts?.ifRevision, 'ifRevision', 0);
  if (ifRevision === undefined) return { kind: 'delete', range, prev };
  return { kind: 'delete', range, prev, ifRevision };
}

type CompactOptions = { physical?: boolean | undefined };

export function compactRequest(revision: number, given?: CompactOptions): WriteRequest {
  const checked = integer(revision, 'revision', 1);
  const physical = flag(options(given, 'compact')?.physical, 'physical');
  return physical ? { kind: 'compact', revision: checked, physical } : { kind: 'compact', revision: checked };
}

const consistencies: readonly Consistency[] = ['linearizable', 'serializable', 'lease'];

function readRequest(opts: GetOptions | undefined): ReadRequest {
  if (opts === undefined) return latest;
  const consistency = choice(opts.consistency, consistencies, 'consistency');
  const revision = optionalInteger(opts.revision, 'revision', 1);
  const minRevision = optionalInteger(opts.minRevision, 'minRevision', 0);
  return {
    consistency: consistency ?? 'linearizable',
    ...(revision === undefined ? {} : { revision }),
    ...(minRevision === undefined ? {} : { minRevision }),
  };
}

export function getRequest(
  codec: ViewCodec,
  key: unknown,
  given: GetOptions | undefined,
  call: 'get' | 'history',
): GetRequest {
  const binary = codec.key(key, 'key');
  if (given === undefined) return { consistency: 'linearizable', key: binary };
  // The spread comes last: V8 creates a new hidden class whenever a literal adds to a leading spread.
  return { key: binary, ...readRequest(options(given, call)) };
}

export function getManyRequest(
  codec: ViewCodec,
  keys: unknown,
  given: GetOptions | undefined,
): { readonly keys: readonly BinaryKey[]; readonly read: ReadRequest } {
  if (!Array.isArray(keys)) throw invalid('keys', `must be an array, not ${kindOf(keys)}`);
  const { rangeEntries } = codec.limits;
  if (keys.length > rangeEntries) throw tooLarge(`keys has ${keys.length} elements`, 'rangeEntries', rangeEntries);
  const binary = Array.from(keys, (key: unknown, i) => codec.key(key, `keys[${i}]`));
  const bytes = binary.reduce((sum, key) => sum + key.length, 0);
  const { commandBytes } = codec.limits;
  if (bytes > commandBytes) throw tooLarge(`keys has ${bytes} bytes`, 'commandBytes', commandBytes);
  return { keys: binary, read: readRequest(options(given, 'getMany')) };
}

export function rangeRequest(codec: ViewCodec, range: unknown, given: RangeOptions | undefined): RangeRequest {
  const keys = codec.range(range, 'range');
  const opts = options(given, 'range');
  return {
    range: keys,
    ...readRequest(opts),
    limit: optionalInteger(opts?.limit, 'limit', 1) ?? 0,
    reverse: flag(opts?.reverse, 'reverse'),
    keysOnly: flag(opts?.keysOnly, 'keysOnly'),
    countOnly: flag(opts?.countOnly, 'countOnly'),
  };
}

export function iterateRequest(
  codec: ViewCodec,
  range: unknown,
  given: { revision?: number | undefined; reverse?: boolean | undefined } | undefined,
): IterateRequest {
  const keys = codec.range(range, 'range');
  const opts = options(given, 'iterate');
  const reverse = flag(opts?.reverse, 'reverse');
  const revision = optionalInteger(opts?.revision, 'revision', 1);
  return revision === undefined ? { range: keys, reverse } : { range: keys, reverse, revision };
}

function watchTargets(codec: ViewCodec, what: unknown): WatchRequest['ranges'] {
  if (!isPlainObject(what)) return [codec.target(what, 'key')];
  if (!('anyOf' in what)) return [codec.range(what, 'range')];
  const { anyOf, ...rest } = what;
  const stray = Object.keys(rest)[0];
  if (stray !== undefined) throw invalid(stray, 'cannot be combined with anyOf');
  if (!Array.isArray(anyOf)) throw invalid('anyOf', `must be an array, not ${kindOf(anyOf)}`);
  if (anyOf.length === 0) throw invalid('anyOf', 'must not be empty');
  const { watchRanges } = codec.limits;
  if (anyOf.length > watchRanges) throw tooLarge(`anyOf has ${anyOf.length} elements`, 'watchRanges', watchRanges);
  return mergeRanges(anyOf.map((each: unknown, i) => codec.target(each, `anyOf[${i}]`)));
}

export function watchRequest(codec: ViewCodec, what: unknown, given: WatchOptions | undefined): WatchRequest {
  const ranges = watchTargets(codec, what);
  const opts = options(given, 'watch');
  const from = optionalInteger(opts?.fromRevision, 'fromRevision', 0);
  const initial = flag(opts?.initial, 'initial');
  if (initial && from !== undefined)
    throw invalid('initial', 'cannot be combined with fromRevision: it starts from the current state');
  const only = choice(opts?.only, ['put', 'delete'], 'only');
  return {
    ranges,
    // Revision 0 does not exist, so a watch from 0 starts at 1.
    ...(from === undefined ? {} : { fromRevision: Math.max(from, 1) }),
    prev: flag(opts?.prev, 'prev'),
    ...(only === undefined ? {} : { only }),
    initial,
    progress: flag(opts?.progress, 'progress'),
    overflow: choice(opts?.overflow, ['resume', 'error'], 'overflow') ?? 'resume',
  };
}

/** How current the start of a watch must be. Call it after `watchRequest`, which validates the other options. */
export function watchConsistency(opts: WatchOptions | undefined): Consistency {
  const given = choice(opts?.consistency, consistencies, 'consistency');
  if (opts?.initial === true) return given ?? 'linearizable';
  if (given === undefined || given === 'serializable') return 'serializable';
  throw invalid('consistency', 'applies only to the initial state: add initial: true, or remove it');
}
