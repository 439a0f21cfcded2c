import { invalid } from '@coterie/errors';
import { op, type DeleteDone, type Kv } from '@coterie/kv';
import type { Command } from './command.js';
import { exitCodes } from './errors.js';
import { selectedKeys, type KeyRange } from './key-selection.js';
import { numberOption } from './quantities.js';
import { countRecipeKeys, rangesWithoutRecipes, recipeAreaOf, warnOfDeletedRecipeKeys } from './recipe-keys.js';
import { reportMismatch } from './revision-mismatch.js';

type Bytes = Uint8Array;

export const del: Command = async (call) => {
  const { options, out } = call;
  const keys = selectedKeys(call);
  const single = keys instanceof Uint8Array;
  const keepRecipes = options['keep-recipes'] === true;
  const ifRevision = numberOption(options, 'if-revision');
  if (ifRevision !== undefined && !single) throw invalid('--if-revision', 'works only with a single key');
  if (keepRecipes && single && recipeAreaOf(keys) !== undefined)
    throw invalid('KEY', 'is a recipe key: omit --keep-recipes to delete it');
  const { kv } = await call.connect();
  const recipeKeys = keepRecipes ? 0 : await countRecipeKeys(kv, keys);
  let result;
  if (single && ifRevision !== undefined) result = await kv.delete(keys, { ifRevision });
  else result = await (keepRecipes && !single ? deleteExceptRecipes(kv, keys) : kv.delete(keys));
  if (!result.ok) return reportMismatch(call, result);
  await out.line([`deleted ${result.deleted}`], result);
  warnOfDeletedRecipeKeys(Math.min(recipeKeys, result.deleted));
  return exitCodes.success;
};

/** This many ranges fit in one command even with the longest keys. */
const rangesPerTxn = 100;

/** Atomic unless recipe keys split the selection into more than `rangesPerTxn` ranges. */
async function deleteExceptRecipes(
  kv: Kv<Bytes, Bytes>,
  keys: KeyRange,
): Promise<Pick<DeleteDone<Bytes, Bytes>, 'ok' | 'revision' | 'deleted'>> {
  const ranges = await rangesWithoutRecipes(kv, keys);
  let deleted = 0;
  for (let at = 0; ; at += rangesPerTxn) {
    const success = ranges.slice(at, at + rangesPerTxn).map((range) => op.delete(range));
    const { results, revision } = await kv.txn({ success });
    for (const result of results) deleted += result.deleted;
    if (at + rangesPerTxn >= ranges.length) return { ok: true, revision, deleted };
  }
}
