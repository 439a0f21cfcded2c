import { CoterieError } from '@coterie/errors';
import {
  type BinaryKey,
  isSetting,
  onlyKey,
  type Operation,
  returnedKey,
  type WriteRequest,
} from '@coterie/kv/commands';
import type { KeyEvent, KeyRecord } from '@coterie/store';
import { counterBytes } from '../txn/counter.js';
import { recordOverheadBytes } from '../txn/record.js';
import type { Exceeded, Quotas } from './quotas.js';

/** The longest text of a counter. */
const counterBytesMax = counterBytes(Number.MIN_SAFE_INTEGER).length;

/** Looks up a key in memory only. */
interface KeyCache {
  peek(key: BinaryKey): KeyRecord | undefined | 'on-disk';
}

/**
 * The quota that refuses a write before it enters the log.
 *
 * It refuses only what apply would refuse on the same state, whichever branch a transaction takes. Everything else is
 * left to apply. Far below every quota it looks up no key. It never reads the disk, which would block the event loop
 * and could fail.
 */
export function refusingQuota(request: WriteRequest, quotas: Quotas, state: KeyCache): Exceeded | undefined {
  if (request.kind === 'compact' || isSetting(request) || quotas.roomFor(addedBytesMax(request))) return undefined;
  switch (request.kind) {
    case 'put':
      // A conditional put may change nothing, and then no quota refuses it.
      return request.ifRevision === undefined ? exceededBy([request], quotas, state) : undefined;
    case 'txn': {
      const success = exceededBy(request.success, quotas, state);
      return success === undefined ? undefined : exceededBy(request.failure, quotas, state);
    }
    default:
      return undefined;
  }
}

/** Checks one branch. Only puts and deletes of single keys can be measured in advance. */
function exceededBy(operations: readonly Operation[], quotas: Quotas, state: KeyCache): Exceeded | undefined {
  const events: KeyEvent[] = [];
  for (const operation of operations) {
    if (operation.kind === 'get' || operation.kind === 'range') continue;
    const key =
      operation.kind === 'put' ? operation.key : operation.kind === 'delete' ? onlyKey(operation.range) : undefined;
    if (key === undefined) return undefined;
    const before = state.peek(key);
    if (before === 'on-disk') return undefined;
    // The key may be a job that moves, which apply charges to its old key.
    if (before !== undefined && returnedKey(key) !== undefined) return undefined;
    const after = operation.kind === 'put' ? { ...absent, value: operation.value } : undefined;
    events.push({ key, before, after });
  }
  return quotas.exceeded(quotas.measure({ revision: 0, events }));
}

const absent: KeyRecord = {
  value: new Uint8Array(0),
  createRevision: 0,
  modRevision: 0,
  version: 0,
  lease: 0,
  crc32c: 0,
};

/** An upper bound of the bytes that a request adds. */
function addedBytesMax(request: WriteRequest | Operation): number {
  switch (request.kind) {
    case 'put':
      return request.key.length + request.value.length + recordOverheadBytes;
    case 'add':
      return request.key.length + counterBytesMax + recordOverheadBytes;
    case 'txn':
      return Math.max(sum(request.success), sum(request.failure));
    default:
      return 0;
  }
}

function sum(operations: readonly Operation[]): number {
  let bytes = 0;
  for (const operation of operations) bytes += addedBytesMax(operation);
  return bytes;
}

/** The error for a write that a quota refuses. */
export function quotaError({ prefix, bytes }: Exceeded): CoterieError {
  const text = JSON.stringify(Buffer.from(prefix, 'latin1').toString('utf8'));
  const whose = prefix === '' ? 'the store' : `the prefix ${text}`;
  const message = `the write would exceed the quota of ${whose}, ${bytes} bytes: delete keys, or raise the quota`;
  return new CoterieError('ERR_NO_SPACE', { message, limit: bytes, outcome: 'not-applied' });
}
