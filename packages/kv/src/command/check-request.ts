import { CoterieError, invalidWrite } from '@coterie/errors';
import { defaultLimits, type MvccLimits, replicatedLimits } from '../limits.js';
import type { BinaryKey, KeyRange } from './binary-key.js';
import { isClaimable, parseJobKey } from './job-key.js';
import { inRange, onlyKey } from './key-range.js';
import type { AddOperation, Comparison, JobClaim, Operation, TxnOperation, WriteRequest } from './operation.js';
import { checkLeaseOfPut, checkLeaseRequest, checkTtl } from './check-lease.js';
import { nestingMax } from './request-codec.js';
import { shownKey } from './shown-key.js';

/** An upper bound of the encoded size of an operation or a command header, excluding keys and values. */
const overheadBytes = 64;

/** Nesting is no remedy, because a nested transaction counts as a part of its branch. */
const writtenTwice = 'combine the changes into one write, such as one add of the sum';
const writtenAndDeleted = 'leave the key out of the delete, or drop its write';

/**
 * Validates a write before anything is sent.
 *
 * A valid write can be encoded and fits one log entry, so apply refuses it only because of the store's state.
 *
 * The duplicate-key rule is etcd's: one branch, with its nested transactions, must not put a key twice, or both put and
 * delete it. The two branches of one nested transaction exclude each other, so they may put the same key.
 *
 * Operations are counted as in etcd: a nested transaction gets its parent's budget minus the parent's longest list. A
 * transaction that only wraps another one in compares (a fence) does not count against it.
 *
 * @throws CoterieError ERR_INVALID_ARGUMENT, ERR_TOO_LARGE, ERR_TOO_MANY_OPS, ERR_DUPLICATE_KEY; all with outcome
 *   'not-applied'
 */
export function checkRequest(request: WriteRequest, limits: MvccLimits = defaultLimits): void {
  const check = new RequestCheck(limits);
  switch (request.kind) {
    case 'compact':
      checkInteger(request.revision, 'revision');
      return;
    case 'grantLease':
    case 'revokeLease':
    case 'renewLeases':
    case 'attachLease':
      checkLeaseRequest(request);
      return;
    case 'txn':
      check.txn(request, limits.txnOps, 1, 1);
      break;
    case 'put':
    case 'delete':
      check.condition(request);
      check.operation(request);
      break;
    case 'add':
      check.operation(request);
      break;
    case 'setQuota':
      checkInteger(request.bytes, 'bytes');
      check.prefix(request.prefix);
      return;
    case 'removeQuota':
    case 'countQuota':
      check.prefix(request.prefix);
      return;
    case 'raiseLevel':
      checkInteger(request.level, 'level');
      if (request.members.length > replicatedLimits.levelMembers) throw invalidWrite('members', 'are too many');
      return;
    default:
      throw invalidWrite('request', `is of the unknown kind ${String((request as { readonly kind?: unknown }).kind)}`);
  }
  check.size();
}

/** What a transaction puts or deletes. A key stands for a put. */
type Effect = BinaryKey | KeyRange;

class RequestCheck {
  readonly #limits: MvccLimits;
  #bytes = 0;
  /**
   * The effects of all operations so far, in order. Those of one branch, or of one nested transaction, are adjacent.
   */
  readonly #effects: Effect[] = [];

  constructor(limits: MvccLimits) {
    this.#limits = limits;
  }

  size(): void {
    const limit = this.#limits.commandBytes;
    if (this.#bytes > limit) throw tooLarge(`the request has ${this.#bytes} bytes`, limit);
  }

  prefix(prefix: BinaryKey): void {
    if (prefix.length > this.#limits.keyBytes)
      throw tooLarge(`the prefix has ${prefix.length} bytes`, this.#limits.keyBytes);
  }

  condition(request: Extract<WriteRequest, { kind: 'put' | 'delete' }>): void {
    if ('enqueue' in request || 'claim' in request) throw invalidWrite('request', 'is valid only in a transaction');
    if (request.ifRevision === undefined) return;
    checkInteger(request.ifRevision, 'ifRevision');
    if (request.kind === 'delete' && onlyKey(request.range) === undefined) {
      throw invalidWrite('ifRevision', 'applies to a single key and cannot be used with a range');
    }
  }

  operation(operation: Exclude<Operation, TxnOperation>): void {
    this.#bytes += overheadBytes;
    switch (operation.kind) {
      case 'put':
        this.#key(operation.key);
        this.#value(operation.value);
        checkLeaseOfPut(operation);
        if (operation.enqueue === true && parseJobKey(operation.key) === undefined)
          throw invalidWrite('key', 'is not the key of a job');
        return;
      case 'delete':
        this.#range(operation.range);
        if (operation.claim !== undefined) checkClaim(operation.range, operation.claim);
        return;
      case 'get':
        this.#key(operation.key);
        return;
      case 'range':
        this.#range(operation.range);
        checkInteger(operation.limit, 'limit');
        return;
      case 'add':
        this.#key(operation.key);
        checkAddition(operation);
        return;
      default:
        throw invalidWrite('op', `is of the unknown kind ${String((operation as { readonly kind?: unknown }).kind)}`);
    }
  }

  /**
   * @param budget operations that this txn may have
   * @param depth the nesting depth that counts against the limit, without fences
   * @param level the actual nesting depth
   */
  txn(txn: TxnOperation, budget: number, depth: number, level: number): void {
    const { compare, success, failure } = txn;
    if (depth > this.#limits.txnDepth) throw tooManyOps('transactions are nested too deeply', this.#limits.txnDepth);
    if (level > nestingMax) throw tooManyOps('transactions are nested too deeply', nestingMax);
    const wraps = success.length === 1 && success[0]?.kind === 'txn' && failure.length === 0;
    const used = wraps ? compare.length : Math.max(compare.length, success.length, failure.length);
    const allowed = wraps ? this.#limits.txnOps : budget;
    if (used > allowed)
      throw tooManyOps(`the transaction has ${used} compares or operations, ${allowed} are left`, this.#limits.txnOps);
    this.#bytes += overheadBytes;
    for (const comparison of compare) this.#comparison(comparison);
    const left = wraps ? budget : budget - used;
    const below = wraps ? depth : depth + 1;
    this.#branch(success, left, below, level + 1);
    this.#branch(failure, left, below, level + 1);
  }

  #branch(operations: readonly Operation[], budget: number, depth: number, level: number): void {
    const effects = this.#effects;
    let earlier: Written | undefined;
    for (const operation of operations) {
      const from = effects.length;
      if (operation.kind === 'txn') this.txn(operation, budget, depth, level);
      else this.operation(operation);
      if (operation.kind === 'put' || operation.kind === 'add') effects.push(operation.key);
      if (operation.kind === 'delete') effects.push(operation.range);
      if (operations.length === 1 || effects.length === from) continue;
      earlier ??= new Written();
      // All are checked before any is added, because the two branches of a nested transaction exclude each other.
      for (let at = from; at < effects.length; at++) earlier.check(effects[at]!);
      for (let at = from; at < effects.length; at++) earlier.add(effects[at]!);
    }
  }

  #comparison(comparison: Comparison): void {
    this.#bytes += overheadBytes;
    this.#range(comparison.range);
    if (comparison.target === 'value') this.#value(comparison.operand);
    else checkInteger(comparison.operand, comparison.target);
  }

  #key(key: BinaryKey): void {
    if (key.length === 0) throw invalidWrite('key', 'is empty');
    if (key.length > this.#limits.keyBytes) throw tooLarge(`the key has ${key.length} bytes`, this.#limits.keyBytes);
    this.#bytes += key.length;
  }

  #range(range: KeyRange): void {
    this.#bound(range.start);
    if (range.end !== undefined) this.#bound(range.end);
  }

  #bound(bound: BinaryKey): void {
    // The exclusive bound after the longest key is that key plus a zero byte.
    const limit = this.#limits.keyBytes + 1;
    if (bound.length > limit) throw tooLarge(`a bound of a range has ${bound.length} bytes`, limit);
    this.#bytes += bound.length;
  }

  #value(value: Uint8Array): void {
    if (value.length > this.#limits.valueBytes)
      throw tooLarge(`the value has ${value.length} bytes`, this.#limits.valueBytes);
    this.#bytes += value.length;
  }
}

/** The effects of a branch's earlier operations. Their number is bounded by that of the operations. */
class Written {
  readonly #puts = new Set<BinaryKey>();
  readonly #deletes: KeyRange[] = [];

  /** A put conflicts with a put or a delete of its key. Deletes may overlap. @throws CoterieError ERR_DUPLICATE_KEY */
  check(effect: Effect): void {
    if (typeof effect !== 'string') {
      for (const key of this.#puts) if (inRange(key, effect)) throw duplicateKey(key, writtenAndDeleted);
    } else if (this.#puts.has(effect)) throw duplicateKey(effect, writtenTwice);
    else if (this.#deletes.some((range) => inRange(effect, range))) throw duplicateKey(effect, writtenAndDeleted);
  }

  add(effect: Effect): void {
    if (typeof effect === 'string') this.#puts.add(effect);
    else this.#deletes.push(effect);
  }
}

function checkClaim(range: KeyRange, { limit, lease }: JobClaim): void {
  checkInteger(lease, 'lease');
  if (!isClaimable(range)) throw invalidWrite('range', 'is not the waiting jobs of a queue');
  if (!Number.isInteger(limit) || limit < 1 || limit > replicatedLimits.claimedJobs)
    throw invalidWrite('limit', `must be an integer from 1 to ${replicatedLimits.claimedJobs}`);
}

function checkAddition(operation: AddOperation): void {
  if (operation.ttlMs !== undefined) checkTtl(operation.ttlMs);
  else if (operation.restartTtl) throw invalidWrite('restartTtl', 'needs ttlMs');
  for (const name of ['delta', 'min', 'max'] as const) {
    const value = operation[name];
    if (name !== 'delta' && value === undefined) continue;
    if (!Number.isSafeInteger(value)) throw invalidWrite(name, `must be a safe integer, not ${String(value)}`);
  }
}

function checkInteger(value: number, argument: string): void {
  if (!Number.isSafeInteger(value) || value < 0) {
    throw invalidWrite(argument, `must be a non-negative safe integer, not ${String(value)}`);
  }
}

function tooLarge(what: string, limit: number): CoterieError {
  return new CoterieError('ERR_TOO_LARGE', { message: `${what}; ${limit} are allowed`, limit, outcome: 'not-applied' });
}

function tooManyOps(what: string, limit: number): CoterieError {
  return new CoterieError('ERR_TOO_MANY_OPS', {
    message: `${what}; ${limit} are allowed`,
    limit,
    outcome: 'not-applied',
  });
}

function duplicateKey(key: BinaryKey, advice: string): CoterieError {
  return new CoterieError('ERR_DUPLICATE_KEY', {
    message: `a branch of the transaction changes the key ${shownKey(key)} twice: ${advice}`,
    outcome: 'not-applied',
  });
}
