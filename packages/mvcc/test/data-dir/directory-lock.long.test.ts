import { fork, spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import fs from 'node:fs';
import path from 'node:path';
import { afterEach, expect, it, vi } from 'vitest';
import { lacks } from '@coterie/test-support/requirements';
import { checkUnlocked, lockDataDir, untilLeft, type DataDirLock } from '../../src/data-dir/directory-lock.js';
import { levelError } from '@coterie/store';
import { temporaryPaths } from '@coterie/test-support/temporary-paths';

const freshPath = temporaryPaths();
/** On Windows, a locked file cannot be copied, and there is no `lock/HELD`. */
const posixLocks = { 'POSIX file locks': process.platform !== 'win32' };
const inUse = { code: 'ERR_DATA_DIR_IN_USE' };
const children: ChildProcess[] = [];

afterEach(() => {
  for (const child of children.splice(0)) child.kill('SIGKILL');
});

function fresh(): string {
  const dir = freshPath();
  fs.mkdirSync(dir);
  return dir;
}

/** Starts a process that reports when it has locked the directory, and copies the directory on request. */
async function holder(dir: string): Promise<ChildProcess> {
  const child = fork(path.join(import.meta.dirname, 'lock-holder-process.mjs'), [dir], { execArgv: [] });
  children.push(child);
  await told(child);
  return child;
}

async function copied(child: ChildProcess, to: string): Promise<void> {
  child.send(to);
  await told(child);
}

function told(child: ChildProcess): Promise<void> {
  return new Promise((resolve, reject) => {
    child.once('message', () => resolve());
    child.once('exit', (code) => reject(new Error(`it ended with ${code}`)));
  });
}

/** Rewrites the holder file, for example as an earlier build or a system without /proc would write it. */
function rewriteHolder(dir: string, change: object): void {
  const file = path.join(dir, 'HOLDER');
  fs.writeFileSync(file, JSON.stringify({ ...(JSON.parse(fs.readFileSync(file, 'utf8')) as object), ...change }));
}

async function takenAndReleased(dir: string): Promise<void> {
  checkUnlocked(dir);
  await (await lockDataDir(dir)).release();
}

it.skipIf(lacks(posixLocks))(
  'the lock stays held when its process copies the directory, even as seen from another container',
  async () => {
    const dir = fresh();
    const child = await holder(dir);
    const copy = freshPath();
    await copied(child, copy);
    await expect(lockDataDir(dir)).rejects.toMatchObject(inUse);
    // As it looks from another container.
    rewriteHolder(dir, { realm: 'another' });
    checkUnlocked(dir);
    await expect(lockDataDir(dir)).rejects.toMatchObject(inUse);
    // The copy is not locked.
    await takenAndReleased(copy);
  },
);

it('the lock is free once its holder is killed', async () => {
  const dir = fresh();
  for (let i = 0; i < 5; i++) {
    const child = await holder(dir);
    child.kill('SIGKILL');
    const take = (): Promise<DataDirLock> => {
      checkUnlocked(dir);
      return lockDataDir(dir);
    };
    // The signal may not have reached it yet.
    const locked = await vi.waitFor(take, { timeout: 30_000, interval: 5 });
    await locked.release();
  }
});

it.each([
  ['a process id that another process has reused', { started: '1' }],
  ['a process id without a start time', { started: '' }],
  ['a process id in the format of an earlier build', { started: '', realm: undefined }],
  ['a process of another container', { realm: 'another' }],
])('a stale holder file that names %s does not prevent locking', async (_, change) => {
  const dir = fresh();
  const child = await holder(dir);
  child.kill('SIGKILL');
  await once(child, 'exit');
  const somebody = spawn(process.execPath, ['-e', 'setInterval(() => {}, 1000)'], { stdio: 'ignore' });
  children.push(somebody);
  rewriteHolder(dir, { pid: somebody.pid, ...change });
  await takenAndReleased(dir);
});

it.skipIf(lacks(posixLocks))(
  'an attempt to lock a directory that fails halfway releases the locks that it has acquired',
  async () => {
    const dir = fresh();
    // Cannot be written, as on a full disk.
    fs.mkdirSync(path.join(dir, 'HOLDER'));
    await expect(lockDataDir(dir)).rejects.toMatchObject({ code: 'EISDIR' });
    fs.rmdirSync(path.join(dir, 'HOLDER'));
    await takenAndReleased(dir);
    fs.rmSync(path.join(dir, 'lock', 'HELD'));
    fs.mkdirSync(path.join(dir, 'lock', 'HELD'));
    await expect(lockDataDir(dir)).rejects.toMatchObject({ code: 'EISDIR' });
    fs.rmdirSync(path.join(dir, 'lock', 'HELD'));
    await takenAndReleased(dir);
  },
);

it('an open waits for a close in the same process, and fails as retryable if the close is slow', async () => {
  const dir = fresh();
  const lock = await lockDataDir(dir);
  await untilLeft(dir);
  expect(() => checkUnlocked(dir)).toThrow(expect.objectContaining({ ...inUse, retryable: false }));
  lock.leaving!();
  await untilLeft(dir, 50);
  const closing = { ...inUse, retryable: true, message: expect.stringContaining('still being closed') as string };
  expect(() => checkUnlocked(dir)).toThrow(expect.objectContaining(closing));
  await expect(lockDataDir(dir)).rejects.toMatchObject(closing);
  const left = untilLeft(dir);
  await lock.release();
  // After the release this must have no effect, because the directory may have another holder.
  lock.leaving!();
  await left;
  await takenAndReleased(dir);
  await untilLeft(path.join(dir, 'not there'));
});

it('a file system without locks causes ERR_STORAGE, not ERR_DATA_DIR_IN_USE', () => {
  const said = (what: string): Error => {
    const cause = Object.assign(new Error(`IO error: lock /d/kv/LOCK: ${what}`), { code: 'LEVEL_LOCKED' });
    return levelError('cannot open the store', Object.assign(new Error('failed', { cause }), { code: 'X' }), '/d');
  };
  expect(said('No locks available')).toMatchObject({ code: 'ERR_STORAGE', message: /No locks available/ });
  expect(said('Resource temporarily unavailable')).toMatchObject(inUse);
  expect(said('already held by process')).toMatchObject(inUse);
});

it.skipIf(lacks('linux'))(
  'without free file descriptors, a store fails to open or keeps running, and leaks no lock',
  { timeout: 120_000 },
  async () => {
    const program = path.join(import.meta.dirname, 'few-descriptors-process.mjs');
    const command = 'ulimit -n 80 && exec "$0" "$@"';
    const child = spawn('sh', ['-c', command, process.execPath, program, fresh()], {
      stdio: ['ignore', 'pipe', 'pipe'],
    });
    children.push(child);
    let said = '';
    for (const stream of [child.stdout, child.stderr]) stream.on('data', (text: Buffer) => (said += String(text)));
    await once(child, 'close');
    const { starts, failures, keys } = JSON.parse(said) as Readonly<Record<string, unknown>>;
    expect(starts).toEqual(['ERR_STORAGE', 'opened']);
    expect(['ERR_NO_SPACE', 'ERR_OVERLOADED']).toEqual(expect.arrayContaining(failures as string[]));
    expect(keys).toBe(1500);
  },
);
