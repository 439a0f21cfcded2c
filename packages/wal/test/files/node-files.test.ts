import { execFileSync } from 'node:child_process';
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeEach, describe, expect, it } from 'vitest';
import { lacks } from '@coterie/test-support/requirements';
import type { FileResult } from '../../src/files/background-files.js';
import { writeFileAtomically } from '../../src/files/file-system.js';
import { roomOf } from '../../src/files/free-space.js';
import { nodeBackgroundFiles as background, nodeFileSystem as fs } from '../../src/files/node-files.js';
import { temporaryPaths } from '@coterie/test-support/temporary-paths';

const fresh = temporaryPaths();
let dir: string;
beforeEach(() => fs.mkdir((dir = fresh())));

const bytes = (text: string): Uint8Array => new TextEncoder().encode(text);

function later<T>(run: (done: FileResult<T>) => void): Promise<T | undefined> {
  return new Promise((resolve, reject) => {
    let returned = false;
    run((error, result) => {
      expect(returned).toBe(true);
      if (error === undefined) resolve(result);
      else reject(error);
    });
    returned = true;
  });
}

describe('nodeFileSystem', () => {
  it('writes and reads at given offsets, and reads unwritten gaps as zeros', () => {
    const path = join(dir, 'a');
    const file = fs.open(path, 'create');
    fs.write(file, bytes('tail'), 10);
    fs.write(file, bytes('head'), 0);
    fs.datasync(file);
    expect(fs.size(file)).toBe(14);
    const into = new Uint8Array(20);
    expect(fs.read(file, into, 0)).toBe(14);
    expect(into).toEqual(Uint8Array.from([...bytes('head'), 0, 0, 0, 0, 0, 0, ...bytes('tail'), 0, 0, 0, 0, 0, 0]));
    fs.truncate(file, 4);
    fs.sync(file);
    fs.close(file);
    expect(fs.readFile(path)).toEqual(bytes('head'));
  });

  it('throws EEXIST on creating an existing file, and ENOENT on opening a missing one', () => {
    const path = join(dir, 'a');
    fs.close(fs.open(path, 'create'));
    expect(() => fs.open(path, 'create')).toThrow(expect.objectContaining({ code: 'EEXIST' }));
    expect(() => fs.open(join(dir, 'b'), 'read')).toThrow(expect.objectContaining({ code: 'ENOENT' }));
    expect(() => fs.open(join(dir, 'b'), 'write')).toThrow(expect.objectContaining({ code: 'ENOENT' }));
  });

  it.skipIf(lacks('linux'))('throws ENOENT instead of hanging when mkdir is called under /proc', () => {
    // A recursive mkdir of this path hangs on Node 20.
    expect(() => fs.mkdir('/proc/nowhere/inside')).toThrow(/ENOENT/);
  });

  it('mkdir creates nested directories and accepts existing ones, and readdir returns sorted names', () => {
    fs.mkdir(join(dir, 'x/y/z'));
    fs.mkdir(join(dir, 'x/y/z'));
    for (const name of ['c', 'a', 'b']) fs.close(fs.open(join(dir, 'x', name), 'create'));
    expect(fs.readdir(join(dir, 'x'))).toEqual(['a', 'b', 'c', 'y']);
    fs.syncDirectory(join(dir, 'x'));
    fs.unlink(join(dir, 'x/a'));
    expect(fs.exists(join(dir, 'x/a'))).toBe(false);
  });

  it('writeFileAtomically replaces a file even if an earlier attempt left its temporary file', () => {
    const path = join(dir, 'CURRENT');
    writeFileAtomically(fs, path, bytes('one'));
    fs.close(fs.open(`${path}.tmp`, 'create'));
    writeFileAtomically(fs, path, bytes('two'));
    expect(readFileSync(path, 'utf8')).toBe('two');
    expect(fs.readdir(dir)).toEqual(['CURRENT']);
  });
});

describe('free space', () => {
  const plain = { type: 1, blocks: 7e6, bavail: 1000, bsize: 4096 };

  it('is computed from the fragment size (frsize), not the preferred I/O size (bsize)', async () => {
    const free = (more: object): Promise<number | undefined> =>
      new Promise((resolve) => roomOf(dir, { ...plain, ...more }, resolve));
    expect(await free({})).toBe(4_096_000);
    expect(await free({ bsize: 1 << 20, frsize: 512 })).toBe(512_000);
    expect(await free({ bsize: 1 << 12, frsize: 1 << 20 })).toBe(1000 << 20);
  });

  it.skipIf(lacks('linux'))('uses the block size from the stat command if Node reports no frsize', async () => {
    const said = Number(execFileSync('stat', ['-f', '-c', '%S', dir]));
    for (let again = 0; again < 2; again++)
      expect(await new Promise((resolve) => roomOf(dir, { ...plain, bsize: 1 << 20 }, resolve))).toBe(1000 * said);
    // If `stat` fails, the block size from Node is used.
    const nowhere = join(dir, 'nowhere');
    expect(await new Promise((resolve) => roomOf(nowhere, { ...plain, bsize: 1 << 21 }, resolve))).toBe(1000 * 2 ** 21);
  });

  it('is reported for an existing directory, and fails with ENOENT for a missing one', async () => {
    expect(await later<number>((done) => background.freeBytes!(dir, done))).toBeGreaterThan(0);
    await expect(later((done) => background.freeBytes!(join(dir, 'nowhere'), done))).rejects.toMatchObject({
      code: 'ENOENT',
    });
  });
});

it.skipIf(lacks({ '/dev/fd': existsSync('/dev/fd') }))(
  'mayOpen checks for free file descriptors without leaking any',
  () => {
    const open = (): number => readdirSync('/dev/fd').length;
    const before = open();
    expect(background.mayOpen!(8)).toBe(true);
    expect(open()).toBe(before);
  },
);

describe('nodeBackgroundFiles', () => {
  it('performs each file operation, and passes its result or error to a callback', async () => {
    const path = join(dir, 'deep/er/a');
    await later((done) => background.mkdir(join(dir, 'deep/er'), done));
    const file = (await later<number>((done) => background.open(path, 'create', done))) as number;
    await later((done) => background.write(file, bytes('hello'), 3, done));
    await later((done) => background.write(file, new Uint8Array(0), 0, done));
    await later((done) => background.datasync(file, done));
    await later((done) => background.sync(file, done));
    expect(await later((done) => background.size(file, done))).toBe(8);
    const into = new Uint8Array(20);
    expect(await later((done) => background.read(file, into, 3, done))).toBe(5);
    expect(into.subarray(0, 5)).toEqual(bytes('hello'));
    await later((done) => background.truncate(file, 5, done));
    await later((done) => background.close(file, done));
    await later((done) => background.rename(path, join(dir, 'deep/b'), done));
    await later((done) => background.syncDirectory(join(dir, 'deep'), done));
    expect(await later((done) => background.readdir(join(dir, 'deep'), done))).toEqual(['b', 'er']);
    await later((done) => background.unlink(join(dir, 'deep/b'), done));
    await expect(later((done) => background.open(path, 'read', done))).rejects.toMatchObject({ code: 'ENOENT' });
    await expect(later((done) => background.mkdir(join(import.meta.filename, 'x'), done))).rejects.toThrow();
  });
});
