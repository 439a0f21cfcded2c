import { CoterieError } from '@coterie/errors';
import { expect, it } from 'vitest';
import { directoryError } from '../../src/data-dir/directory-error.js';
import { storageError } from '@coterie/wal';

const system = (code: string): Error =>
  Object.assign(new Error(`${code}: no, mkdir '/d/lock'`), { code, syscall: 'mkdir' });

it.each([
  ['EACCES', /^cannot use the data directory \/d( \(as user \d+\))?: this process lacks permission .*chown/],
  ['EPERM', /^cannot use the data directory \/d( \(as user \d+\))?: this process lacks permission .*chown/],
  ['EROFS', /^cannot use the data directory \/d: it is on a file system that is mounted read-only.*mount it writable/],
  ['ENOTDIR', /^cannot use the data directory \/d: it is a file/],
  ['EIO', /^cannot open the data directory \/d: EIO/],
])('%s on the data directory becomes ERR_STORAGE with an explanation, even as a nested cause', (code, message) => {
  const cause = system(code);
  expect(directoryError('/d', cause)).toMatchObject({ code: 'ERR_STORAGE', cause });
  expect(directoryError('/d', cause).message).toMatch(message);
  const deep = directoryError('/d', storageError('cannot open the store', cause));
  expect(deep.message).toContain(cause.message);
  if (code !== 'EIO') expect(deep.message).toMatch(message);
});

it('an ERR_CORRUPT error is returned unchanged, even if a system error caused it', () => {
  const error = new CoterieError('ERR_CORRUPT', { message: 'x', cause: system('EACCES') });
  expect(directoryError('/d', error)).toBe(error);
});
