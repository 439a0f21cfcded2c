import { invariant } from '@coterie/errors';
import type { OperationResult, RawEntry, RawRange, Sum, WriteResult } from '../command/operation.js';
import type { AddResult, DeleteDone, PutDone, RangeResult, Refused } from './entry.js';
import type { Pacer } from './runtime/pacing.js';
import { unreadable } from './outcome.js';
import type { ResultPlan, TxnPlan } from './txn/txn-request.js';
import type { ViewCodec } from './encoding/view-codec.js';

type ResultOf<Kind> = Extract<WriteResult, { kind: Kind }>;

/** A result with more entries is decoded in steps that yield to the event loop. */
const atOnce = 64;

function assertKind<Kind extends WriteResult['kind']>(
  result: WriteResult,
  kind: Kind,
): asserts result is ResultOf<Kind> {
  invariant(result.kind === kind, 'the engine answers the operation that it was given', { kind, got: result.kind });
}

function refused(
  codec: ViewCodec,
  result: Extract<WriteResult, { ok: false; kind: 'put' | 'delete' }>,
): Refused<unknown, unknown> {
  const { revision, current } = result;
  return current === undefined ? { ok: false, revision } : { ok: false, revision, current: codec.entry(current) };
}

export function putResult(
  codec: ViewCodec,
  result: WriteResult,
): PutDone<unknown, unknown> | Refused<unknown, unknown> {
  assertKind(result, 'put');
  // A refused write has changed nothing, even if its result cannot be decoded.
  if (!result.ok) return refused(codec, result);
  if (result.prev === undefined) return { ok: true, revision: result.revision };
  try {
    return { ok: true, revision: result.revision, prev: codec.entry(result.prev) };
  } catch (error) {
    throw unreadable(error);
  }
}

export async function deleteResult(
  codec: ViewCodec,
  result: WriteResult,
  pacer: Pacer,
): Promise<DeleteDone<unknown, unknown> | Refused<unknown, unknown>> {
  assertKind(result, 'delete');
  if (!result.ok) return refused(codec, result);
  const { revision, deleted, prev } = result;
  if (prev === undefined) return { ok: true, revision, deleted };
  try {
    return { ok: true, revision, deleted, prev: await entriesOf(prev, (raw) => codec.entry(raw), pacer) };
  } catch (error) {
    throw unreadable(error);
  }
}

export function addResult(result: WriteResult): AddResult {
  assertKind(result, 'add');
  return { ok: result.ok, revision: result.revision, ...sumOf(result) };
}

function sumOf({ value, remainingMs }: Sum): { readonly value: number; readonly remainingMs?: number } {
  return remainingMs === undefined ? { value } : { value, remainingMs };
}

async function entriesOf<E>(
  raw: readonly RawEntry[],
  decode: (raw: RawEntry) => E,
  pacer: Pacer,
): Promise<readonly E[]> {
  return raw.length <= atOnce ? raw.map(decode) : pacer.map(raw, decode);
}

export async function rangeResult(
  codec: ViewCodec,
  result: { readonly revision: number } & RawRange,
  keysOnly: boolean,
  pacer: Pacer,
): Promise<RangeResult<unknown>> {
  const { revision, more, count } = result;
  const decode = keysOnly ? (raw: RawEntry) => codec.keyEntry(raw) : (raw: RawEntry) => codec.entry(raw);
  const entries = await entriesOf(result.entries, decode, pacer);
  return count === undefined ? { revision, entries, more } : { revision, entries, more, count };
}

/** The result of a txn, without the types of its operations. */
export interface DecodedTxn {
  readonly succeeded: boolean;
  readonly revision: number;
  readonly results: readonly unknown[];
}

/** The results of a txn, each read by the view of its operation. */
export async function txnResult(
  plan: TxnPlan,
  result: { readonly succeeded: boolean; readonly revision: number; readonly results: readonly OperationResult[] },
  pacer: Pacer,
): Promise<DecodedTxn> {
  const { succeeded, revision } = result;
  const branch = succeeded ? plan.success : plan.failure;
  invariant(branch.length === result.results.length, 'a txn has one result an operation', {
    operations: branch.length,
    results: result.results.length,
  });
  const results: unknown[] = [];
  // The microtask that each result takes lets this process's watches receive the change before the call returns.
  for (let i = 0; i < branch.length; i++) results.push(await operationResult(branch[i]!, result.results[i]!, pacer));
  return { succeeded, revision, results };
}

/** @returns a promise if the result may be large */
function operationResult(plan: ResultPlan, result: OperationResult, pacer: Pacer): unknown {
  if (!('view' in plan)) {
    invariant(result.kind === 'txn', 'an inner txn has the result of one', { got: result.kind });
    return txnResult(plan, result, pacer);
  }
  const { view, operation } = plan;
  invariant(result.kind === operation.kind, 'an operation has a result of its kind', { got: result.kind });
  switch (result.kind) {
    case 'put':
      return result.prev === undefined ? {} : { prev: view.entry(result.prev) };
    case 'get':
      return result.entry === undefined ? undefined : view.entry(result.entry);
    case 'range':
      return rangeResult(view, result, operation.kind === 'range' && operation.keysOnly, pacer);
    case 'delete':
      return result.prev === undefined
        ? { deleted: result.deleted }
        : entriesOf(result.prev, (raw) => view.entry(raw), pacer).then((prev) => ({ deleted: result.deleted, prev }));
    case 'add':
      return sumOf(result);
  }
}
