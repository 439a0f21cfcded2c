import type { OperationResult, RawEntry } from '@coterie/kv/commands';
import { keyValueOf, sizeOf, type Header } from '../wire/messages.js';
import { Selection, type RangeBody } from './range-query.js';
import type { Step, TxnPlan } from './txn-plan.js';
import type { TxnPreview } from './txn-preview.js';

export type TxnResult = Pick<Extract<OperationResult, { kind: 'txn' }>, 'succeeded' | 'results'>;

export function putResponse(header: Header, { prev }: { readonly prev?: RawEntry }): object {
  return { header, prev_kv: prev && keyValueOf(prev) };
}

export function deleteResponse(
  header: Header,
  { deleted, prev }: { readonly deleted: number; readonly prev?: readonly RawEntry[] },
): object {
  return { header, deleted, prev_kvs: prev?.map((entry) => keyValueOf(entry)) };
}

/** The size of the entries in a result. */
export function returnedBytesOf(result: OperationResult): number {
  if (result.kind === 'txn') return result.results.reduce((sum, each) => sum + returnedBytesOf(each), 0);
  const { entries, prev } = result as Partial<Record<'entries' | 'prev', RawEntry | readonly RawEntry[]>>;
  return [entries ?? prev ?? []].flat().reduce((sum, entry) => sum + sizeOf(entry), 0);
}

function changesKeys(result: OperationResult): boolean {
  if (result.kind === 'txn') return result.results.some(changesKeys);
  return result.kind === 'put' || (result.kind === 'delete' && result.deleted > 0);
}

/**
 * Builds the response of a transaction from the engine's result, from a preview, or from both.
 *
 * @param header has the revision after the transaction
 * @param result undefined for a read-only transaction
 */
export function txnResponse(header: Header, plan: TxnPlan, result?: TxnResult, preview?: TxnPreview): object {
  const after = header.revision!;
  // An operation reports the previous revision until the transaction has changed a key.
  let revision = result?.results.some(changesKeys) === true ? after - 1 : after;

  const ofTxn = (ownHeader: Header, txn: TxnPlan, applied: TxnResult | undefined): object => {
    const succeeded = preview?.outcomes.get(txn) ?? applied!.succeeded;
    let next = 0;
    const responses = (succeeded ? txn.success : txn.failure).map((step) => {
      const body = preview?.bodies.get(step);
      return body === undefined ? ofStep(step, applied?.results[next++]) : ofRange(body);
    });
    return { header: ownHeader, succeeded, responses };
  };

  const ofRange = (body: RangeBody): object => ({ response_range: { header: { revision }, ...body } });

  const ofStep = (step: Step, applied: OperationResult | undefined): object => {
    if (step.kind === 'txn') return { response_txn: ofTxn({}, step, applied as TxnResult | undefined) };
    if (changesKeys(applied!)) revision = after;
    if (applied?.kind === 'put') return { response_put: putResponse({ revision }, applied) };
    if (applied?.kind === 'delete') return { response_delete_range: deleteResponse({ revision }, applied) };
    const { entries, count = entries.length } = applied as Extract<OperationResult, { kind: 'range' }>;
    const selection = new Selection((step as Extract<Step, { kind: 'range' }>).query);
    selection.add(entries);
    return ofRange(selection.body(count));
  };

  return ofTxn(header, plan, result);
}
