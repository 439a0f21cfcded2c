import {
  checkRequest,
  keyAlone,
  replicatedLimits,
  type CompareSign,
  type Comparison,
  type DeleteOperation,
  type KeyRange,
  type Operation,
  type PutOperation,
  type TxnOperation,
  type WriteRequest,
} from '@coterie/kv/commands';
import { hasCode } from '@coterie/errors';
import { bufferOf, keyOf, leaseIdOf, numberOf, rangeOf } from '../wire/messages.js';
import type { Compare, DeleteRangeRequest, PutRequest, RequestOp, TxnRequest } from '../wire/messages.js';
import { etcdError, gatewayError } from '../wire/status.js';
import { queryOf, type RangeQuery } from './range-query.js';

/** A validated operation. */
export type Step =
  | { readonly kind: 'range'; readonly query: RangeQuery }
  | { readonly kind: 'put'; readonly operation: PutOperation; readonly keepsValue: boolean }
  | { readonly kind: 'delete'; readonly operation: DeleteOperation }
  | TxnPlan;

/** A validated transaction. */
export interface TxnPlan {
  readonly kind: 'txn';
  readonly compare: readonly Comparison[];
  readonly success: readonly Step[];
  readonly failure: readonly Step[];
}

/** By `CompareResult`. */
const signs: readonly CompareSign[] = ['==', '>', '<', '!='];
/** By `CompareTarget`: the engine's name for the target, and the field with the operand. */
const targets = [
  ['version', 'version'],
  ['createRevision', 'create_revision'],
  ['modRevision', 'mod_revision'],
  ['value', 'value'],
  ['lease', 'lease'],
] as const;

/** @throws StatusError */
export function putStep(request: PutRequest): Extract<Step, { kind: 'put' }> {
  const leased = numberOf(request.lease) !== 0;
  if (request.key.length === 0) throw etcdError('emptyKey');
  if (request.ignore_value && request.value.length > 0) throw etcdError('valueProvided');
  if (request.ignore_lease && leased) throw etcdError('leaseProvided');
  const put = { kind: 'put', key: keyOf(request.key), value: bufferOf(request.value), prev: request.prev_kv } as const;
  const lease = request.ignore_lease ? 'keep' : leased ? leaseIdOf(request.lease) : undefined;
  return { kind: 'put', operation: lease === undefined ? put : { ...put, lease }, keepsValue: request.ignore_value };
}

/** @throws StatusError */
export function deleteOperation(request: DeleteRangeRequest): DeleteOperation {
  if (request.key.length === 0) throw etcdError('emptyKey');
  return { kind: 'delete', range: rangeOf(request), prev: request.prev_kv };
}

/** @param budget a nested transaction may have what its parent's longest list leaves. @throws StatusError */
export function planOf({ compare, success, failure }: TxnRequest, budget: number = replicatedLimits.txnOps): TxnPlan {
  const used = Math.max(compare.length, success.length, failure.length);
  if (used > budget) throw etcdError('tooManyOps');
  const steps = (ops: readonly RequestOp[]): Step[] => ops.map((op) => stepOf(op, budget - used));
  return { kind: 'txn', compare: compare.map(comparisonOf), success: steps(success), failure: steps(failure) };
}

function stepOf(op: RequestOp, budget: number): Step {
  if (op.request_range) return { kind: 'range', query: queryOf(op.request_range) };
  if (op.request_put) return putStep(op.request_put);
  if (op.request_delete_range) return { kind: 'delete', operation: deleteOperation(op.request_delete_range) };
  if (op.request_txn) return planOf(op.request_txn, budget);
  // This is etcd's answer to an empty operation.
  throw etcdError('keyNotFound');
}

function comparisonOf(compare: Compare): Comparison {
  if (compare.key.length === 0) throw etcdError('emptyKey');
  const [sign, names] = [signs[compare.result], targets[compare.target]];
  if (sign === undefined || names === undefined)
    throw gatewayError('InvalidArgument', 'a compare has an unknown result or target');
  const range = rangeOf(compare);
  if (names[0] === 'value') return { target: 'value', range, sign, operand: bufferOf(compare.value) };
  const operand = numberOf(compare[names[1]]);
  if (operand >= 0) return { target: names[0], range, sign, operand };
  // The engine takes no negative operand. Every stored number is above one.
  return { target: names[0], range, sign: sign === '>' || sign === '!=' ? '>=' : '<', operand: 0 };
}

/** All operations other than transactions, in both branches. */
export function* leavesOf(steps: readonly Step[]): Generator<Exclude<Step, TxnPlan>, void> {
  for (const step of steps) {
    if (step.kind === 'txn') yield* leavesOf([...step.success, ...step.failure]);
    else yield step;
  }
}

/** Whether apply cannot decide the step alone: it reads an earlier revision, or requires its key to exist. */
export function needsPreview(step: Step): boolean {
  if (step.kind === 'range') return step.query.revision !== undefined;
  return step.kind === 'put' && (step.keepsValue || step.operation.lease === 'keep');
}

export function txnOperation({ compare, success, failure }: TxnPlan): TxnOperation {
  return { kind: 'txn', compare, success: success.map(operationOf), failure: failure.map(operationOf) };
}

export function operationOf(step: Step): Operation {
  if (step.kind === 'txn') return txnOperation(step);
  if (step.kind !== 'range') return step.operation;
  // The response needs the total count, so the gateway applies the limit, as well as filters and the sort order.
  const { range, reverse, needsValues, countOnly } = step.query;
  return { kind: 'range', range, limit: 0, reverse, keysOnly: !needsValues, countOnly };
}

/** An upper bound for the entries that a write returns. */
export function resultBytesOf(operation: Operation): number {
  const { valueBytes, keyBytes, resultBytes } = replicatedLimits;
  const entryBytes = valueBytes + keyBytes;
  const ofRange = ({ start, end }: KeyRange): number => (end === keyAlone(start).end ? entryBytes : resultBytes);
  const ofAll = (operations: readonly Operation[]): number =>
    operations.reduce((sum, each) => sum + resultBytesOf(each), 0);
  if (operation.kind === 'txn')
    return Math.min(resultBytes, Math.max(ofAll(operation.success), ofAll(operation.failure)));
  if (operation.kind === 'range') return operation.countOnly ? 0 : ofRange(operation.range);
  if (operation.kind === 'delete') return operation.prev ? ofRange(operation.range) : 0;
  return operation.kind === 'put' && operation.prev ? entryBytes : 0;
}

/** An upper bound for the entries that remain for the response after the gateway has applied each range's limit. */
export function responseBytesOf(step: Step): number {
  const ofAll = (steps: readonly Step[]): number => steps.reduce((sum, each) => sum + responseBytesOf(each), 0);
  if (step.kind === 'txn') return Math.max(ofAll(step.success), ofAll(step.failure));
  const entries = step.kind === 'range' ? step.query.limit : Infinity;
  const { valueBytes, keyBytes } = replicatedLimits;
  return Math.min(resultBytesOf(operationOf(step)), entries * (valueBytes + keyBytes));
}

/** Runs the engine's checks of a write, so that a size limit is reported with etcd's text. */
export function checkWrite(request: WriteRequest): void {
  try {
    checkRequest(request);
  } catch (error) {
    throw hasCode(error, 'ERR_TOO_LARGE') ? etcdError('tooLarge') : error;
  }
}
