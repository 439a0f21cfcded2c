import { SeededRandom } from '@coterie/raft/testing';
import { expect, test } from 'vitest';
import { MemoryDisk } from '../../src/files/memory-disk.js';

const diskOf = (ignoreCase: boolean): MemoryDisk =>
  new MemoryDisk({ random: new SeededRandom(1), schedule: () => undefined, ignoreCase });

test('a case-insensitive memory disk finds a name in any case, and lists it as it was first created', () => {
  const { files } = diskOf(true);
  files.mkdir('/Data/lock');
  files.mkdir('/data/LOCK');
  expect(() => files.open('/data/LOCK', 'create')).toThrow('EEXIST');
  expect(() => files.readFile('/data/LOCK')).toThrow('EISDIR');
  files.close(files.open('/DATA/First', 'create'));
  files.close(files.open('/DATA/second', 'create'));
  files.rename('/data/SECOND', '/data/first');
  expect([files.readdir('/'), files.readdir('/data')]).toEqual([['Data'], ['First', 'lock']]);
  files.unlink('/data/FIRST');
  expect(files.exists('/Data/First')).toBe(false);
});

test('on a case-sensitive memory disk, names that differ only in case are different files', () => {
  const { files } = diskOf(false);
  files.mkdir('/lock');
  files.close(files.open('/LOCK', 'create'));
  expect(files.readdir('/')).toEqual(['LOCK', 'lock']);
});
