import { spawn } from 'node:child_process';
import fs from 'node:fs';
import type { Readable } from 'node:stream';
import { isOutOfDescriptors } from '@coterie/wal';

/** `taken`: another process holds the file. `unknown`: the system offers no way to lock it. */
export type Hold = { release(): void } | 'taken' | 'unknown';

/** The flag of macOS's open(2) that also locks the file. Node has no constant for it. */
const openLocked = 0x20;

/**
 * Locks a file until it is released or this process ends in any way.
 *
 * It uses flock(2), whose lock belongs to one descriptor. LevelDB uses fcntl(2), whose lock is lost when the process
 * closes any descriptor of the file, for example by copying its own data directory. On Windows, LevelDB's lock belongs
 * to its descriptor, so this one is not needed.
 */
export async function holdFile(path: string): Promise<Hold> {
  if (process.platform === 'win32') return 'unknown';
  const { O_RDWR, O_CREAT, O_NONBLOCK } = fs.constants;
  const inOpen = process.platform === 'darwin' ? O_NONBLOCK | openLocked : 0;
  let file: number;
  try {
    file = fs.openSync(path, O_RDWR | O_CREAT | inOpen, 0o600);
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    if (inOpen === 0 || (code !== 'EAGAIN' && code !== 'ENOTSUP' && code !== 'EOPNOTSUPP')) throw error;
    return code === 'EAGAIN' ? 'taken' : 'unknown';
  }
  let locked: Awaited<ReturnType<typeof lockDescriptor>> | undefined;
  try {
    locked = inOpen === 0 ? await lockDescriptor(file) : 'held';
    return locked === 'held' ? { release: () => fs.closeSync(file) } : locked;
  } finally {
    if (locked !== 'held') fs.closeSync(file);
  }
}

/**
 * Node has no flock(2), so the `flock` program of util-linux or busybox locks an inherited descriptor. The lock belongs
 * to the shared open file description, and outlives the program.
 *
 * @throws a system error if no descriptor is left to start the program, because an existing lock must not be ignored
 */
function lockDescriptor(file: number): Promise<'held' | 'taken' | 'unknown'> {
  return new Promise((resolve, reject) => {
    try {
      const program = spawn('flock', ['-n', '3'], { cwd: '/', stdio: ['ignore', 'ignore', 'pipe', file] });
      // Registered first, because an unhandled error ends the application. Other errors mean that the program is
      // missing, or that this process may not spawn.
      program.on('error', (error) => (isOutOfDescriptors(error) ? reject(error) : resolve('unknown')));
      let errorOutput = '';
      // Despite its type, `stderr` is undefined if no descriptor was left for it.
      (program.stderr as Readable | undefined)?.on('data', (text: Buffer) => (errorOutput += String(text)));
      program.on('close', (status) => {
        if (status === 0) resolve('held');
        else resolve(status === 1 && errorOutput === '' ? 'taken' : 'unknown');
      });
    } catch {
      resolve('unknown');
    }
  });
}
