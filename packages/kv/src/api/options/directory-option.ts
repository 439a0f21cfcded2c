import { invalid } from '@coterie/errors';
import { shown } from './option-checks.js';

/** The value of `dataDir` or `dir` that keeps all data in memory. */
export const inMemory = ':memory:';

/**
 * Requires a directory or {@link inMemory}. There is no default, because an unset variable would then lose all data.
 *
 * @throws CoterieError ERR_INVALID_ARGUMENT
 */
export function checkDirectoryOrMemory(name: string, value: unknown): asserts value is string {
  if (isPath(value)) return;
  const choices = `pass a directory such as './data', or '${inMemory}' for data that a restart loses`;
  throw invalid(name, value === undefined ? `is required: ${choices}` : `cannot be ${shown(value)}: ${choices}`);
}

/**
 * Requires a directory, for a call that cannot work in memory.
 *
 * @throws CoterieError ERR_INVALID_ARGUMENT
 */
export function checkDirectory(name: string, value: unknown): asserts value is string {
  if (isPath(value) && value !== inMemory) return;
  throw invalid(name, `must be the path of a directory, such as './data', not ${shown(value)}`);
}

function isPath(value: unknown): value is string {
  return typeof value === 'string' && value.trim() !== '' && !value.includes('\0');
}
