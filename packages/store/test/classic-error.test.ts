import { expect, test } from 'vitest';
import { levelReadError } from '../src/level/classic-error.js';

test.each([
  ['/d/kv/000005.ldb: Input/output error', 'ERR_CORRUPT'],
  ['/d/kv/000005.ldb: I/O error', 'ERR_CORRUPT'],
  ['/d/kv/000005.ldb: Too many open files', 'ERR_STORAGE'],
  // On Windows, a failed read has no reason, and a failed open has one in the system's language.
  ['C:\\d/store/store-1/kv/000005.ldb', 'ERR_CORRUPT'],
  ['C:\\d/store/store-1/kv/000005.ldb: Zugriff verweigert\r\n', 'ERR_STORAGE'],
])('the LevelDB read error %j is reported as %s', (text, code) => {
  const error = Object.assign(new Error(`IO error: ${text}`), { code: 'LEVEL_IO_ERROR' });
  expect(levelReadError(error)).toMatchObject({ code });
});
