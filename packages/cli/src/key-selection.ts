import { invalid } from '@coterie/errors';
import type { Request } from './command.js';

/** One key, the keys with a prefix, or all keys. */
export type KeySelection = Uint8Array | KeyRange;

/** The keys with a prefix, or all keys. */
export type KeyRange = { readonly prefix: Uint8Array } | { readonly all: true; readonly prefix?: undefined };

/** Reads `KEY`, `--prefix P` or `--all`. @throws CoterieError ERR_INVALID_ARGUMENT unless exactly one is given */
export function selectedKeys({ operands: [key], options: { prefix, all } }: Request): KeySelection {
  const given = [key, prefix, all].filter((each) => each !== undefined);
  if (given.length !== 1)
    throw invalid(
      'keys',
      `must be selected with ${given.length === 0 ? 'one' : 'only one'} of KEY, --prefix P or --all`,
    );
  if (prefix === '') throw invalid('--prefix', 'is empty; use --all to select every key');
  if (key !== undefined) return Buffer.from(key);
  return prefix === undefined ? { all: true } : { prefix: Buffer.from(prefix) };
}
