import { invalid } from '@coterie/errors';
import { clear, op, type Cleared, type Kv } from '@coterie/kv';
import { unlessTooLarge } from '@coterie/kv/parts';
import type { Command } from './command.js';
import { exitCodes, printError } from './errors.js';
import { selectedKeys, type KeyRange } from './key-selection.js';
import { reportMismatch } from './keys.js';
import { numberOption } from './quantities.js';
import { countRecipeKeys, rangesWithoutRecipes, recipeAreaOf, warnOfDeletedRecipeKeys } from './recipe-keys.js';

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
  else if (single) result = await kv.delete(keys);
  else result = { ok: true as const, ...(await deleteRange(kv, keys, keepRecipes)) };
  if (!result.ok) return reportMismatch(call, result);
  await out.line([`deleted ${result.deleted}`], result);
  warnOfDeletedRecipeKeys(Math.min(recipeKeys, result.deleted));
  return exitCodes.success;
};

/** Reports when the delete is not atomic, and then shows its progress if standard error is a terminal. */
async function deleteRange(kv: Kv<Bytes, Bytes>, keys: KeyRange, keepRecipes: boolean): Promise<Cleared> {
  let line = '';
  const onProgress = (deleted: number): void => {
    if (line === '') printError('note: the keys do not fit in one revision; deleting in slices, which is not atomic');
    line = `deleted ${deleted} so far`;
    if (process.stderr.isTTY) process.stderr.write(`\r${line}`);
  };
  const deleting = keepRecipes ? deleteExceptRecipes(kv, keys, onProgress) : clear(kv, keys, { onProgress });
  try {
    return await deleting.finally(() => {
      if (line !== '' && process.stderr.isTTY) process.stderr.write(`\r${' '.repeat(line.length)}\r`);
    });
  } catch (error) {
    if (line !== '') printError(`${line}; run the command again to delete the rest`);
    throw error;
  }
}

async function deleteExceptRecipes(
  kv: Kv<Bytes, Bytes>,
  keys: KeyRange,
  report: (deleted: number) => void,
): Promise<Cleared> {
  let [deleted, revision] = [0, 0];
  const onProgress = (more: number): void => report(deleted + more);
  for await (const ranges of rangesWithoutRecipes(kv, keys)) {
    if (deleted > 0) report(deleted);
    const done = await unlessTooLarge(kv.txn({ success: ranges.map((range) => op.delete(range)) }));
    for (const result of done?.results ?? []) deleted += result.deleted;
    revision = done?.revision ?? revision;
    for (const range of done === undefined ? ranges : []) {
      const part = await clear(kv, range, { onProgress });
      revision = part.revision;
      report((deleted += part.deleted));
    }
  }
  return { revision, deleted };
}
