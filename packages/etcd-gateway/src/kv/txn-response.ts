import type { OperationResult, RawEntry } from '@coterie/kv/commands';
import type { Call } from '../call.js';
import { keyValueOf, sizeOf, type Header } from '../wire/messages.js';
import { Selection, type RangeBody } from './range-query.js';
import { encodePages } from './range-reader.js';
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
export function txnResponse(
  call: Call,
  header: Header,
  plan: TxnPlan,
  result?: TxnResult,
  preview?: TxnPreview,
): Promise<object> {
  const after = header.revision!;
  // An operation reports the previous revision until the transaction has changed a key.
  let revision = result?.results.some(changesKeys) === true ? after - 1 : after;

  const ofTxn = async (ownHeader: Header, txn: TxnPlan, applied: TxnResult | undefined): Promise<object> => {
    const succeeded = preview?.outcomes.get(txn) ?? applied!.succeeded;
    let next = 0;
    const responses: object[] = [];
    for (const step of succeeded ? txn.success : txn.failure) {
      const body = preview?.bodies.get(step);
      responses.push(body === undefined ? await ofStep(step, applied?.results[next++]) : ofRange(body));
    }
    return { header: ownHeader, succeeded, responses };
  };

  const ofRange = (body: RangeBody): object => ({ response_range: { header: { revision }, ...body } });

  const ofStep = async (step: Step, applied: OperationResult | undefined): Promise<object> => {
    if (step.kind === 'txn') return { response_txn: await ofTxn({}, step, applied as TxnResult | undefined) };
    if (changesKeys(applied!)) revision = after;
    if (applied?.kind === 'put') return { response_put: putResponse({ revision }, applied) };
    if (applied?.kind === 'delete') return { response_delete_range: deleteResponse({ revision }, applied) };
    const { entries, count = entries.length } = applied as Extract<OperationResult, { kind: 'range' }>;
    const selection = new Selection((step as Extract<Step, { kind: 'range' }>).query);
    selection.add(entries);
    return ofRange(selection.body(count, selection.large ? await encodePages(selection, call) : []));
  };

  return ofTxn(header, plan, result);
}
