import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { isMainThread } from 'node:worker_threads';

/**
 * Lets threads start after a deploy has deleted the working directory, which Node.js reads in each new thread. The
 * process moves to the directory that has its path now. If there is none, it moves to an empty, read-only one: relative
 * paths then fail as they did, whereas in a parent directory they would name other files.
 */
export function ensureWorkingDirectory(): void {
  if (!isMainThread || errorOf(() => fs.realpathSync.native('.')) !== 'ENOENT') return;
  // Node.js caches the path.
  if (errorOf(() => process.chdir(process.cwd())) === undefined) return;
  const empty = fs.mkdtempSync(path.join(os.tmpdir(), 'coterie-cwd-'));
  fs.chmodSync(empty, 0o500);
  process.chdir(empty);
  process.once('exit', () => errorOf(() => fs.rmdirSync(empty)));
}

function errorOf(call: () => unknown): string | undefined {
  try {
    call();
    return undefined;
  } catch (error) {
    return (error as NodeJS.ErrnoException).code;
  }
}
