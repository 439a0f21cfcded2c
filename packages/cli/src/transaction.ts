import type { DecodedTxn, Entry, RangeResult } from '@coterie/kv';
import type { Command } from './command.js';
import { exitCodes } from './errors.js';
import { readInputFile, readStandardInput } from './input.js';
import { entryLine, jsonLine, textLine } from './output.js';
import { countRecipeKeys, warnOfDeletedRecipeKeys } from './recipe-keys.js';
import { documentText } from './text-encoding.js';
import { readTxn, type TxnDelete } from './txn-document.js';

/** A transaction encodes to at most 1 MiB. JSON escapes can multiply that by six. */
const documentLimit = { bytes: 16 * 2 ** 20, of: 'a txn document' };

export const txn: Command = async ({ operands: [file = '-'], out, connect }) => {
  const bytes = await (file === '-' ? readStandardInput(documentLimit) : readInputFile('FILE', file, documentLimit));
  const { spec, deletes } = readTxn(documentText(file === '-' ? 'standard input' : 'FILE', bytes));
  const { kv } = await connect();
  const recipeKeys: number[] = [];
  for (const { keys } of deletes) recipeKeys.push(await countRecipeKeys(kv, keys));
  const result: DecodedTxn = await kv.txn(spec);
  await out.write(out.json ? jsonLine(result) : linesOf(result));
  warnOfDeletedRecipeKeys(deletes.reduce((sum, each, i) => sum + Math.min(recipeKeys[i]!, deletedBy(each, result)), 0));
  return result.succeeded ? exitCodes.success : exitCodes.failure;
};

/** The number of keys that one operation deleted: 0 if its branch did not run. */
function deletedBy({ path }: TxnDelete, outermost: DecodedTxn): number {
  let result: unknown = outermost;
  for (const { branch, index } of path) {
    const { succeeded, results } = result as DecodedTxn;
    if (succeeded !== (branch === 'success')) return 0;
    result = results[index];
  }
  return (result as { readonly deleted: number }).deleted;
}

/** The branch that ran, followed by the results of its operations, which are distinguished by shape. */
function linesOf({ succeeded, revision, results }: DecodedTxn): Uint8Array {
  const first = textLine([`${succeeded ? 'success' : 'failure'}, revision ${revision}`]);
  return Buffer.concat([first, ...results.map((each) => lineOfResult(each))]);
}

function lineOfResult(result: unknown): Uint8Array {
  if (result === undefined) return textLine(['none']);
  const each = result as Partial<
    DecodedTxn & RangeResult<Entry<Uint8Array, Uint8Array>> & Entry<Uint8Array, Uint8Array>
  > & {
    readonly deleted?: number;
  };
  if (each.results !== undefined) return linesOf(each as DecodedTxn);
  if (each.count !== undefined) return textLine([each.count]);
  if (each.entries !== undefined) return Buffer.concat(each.entries.map((entry) => entryLine(entry)));
  if (each.key !== undefined) return entryLine(each as Entry<Uint8Array, Uint8Array>);
  if (each.deleted !== undefined) return textLine([`deleted ${each.deleted}`]);
  return textLine([each.value ?? 'done']);
}
