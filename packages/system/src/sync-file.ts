import { fsync } from 'node:fs';
import type { FileHandle } from 'node:fs/promises';
import { promisify } from 'node:util';

/** Syncs a file. Yarn's Plug'n'Play replaces `FileHandle` with a class that has neither `sync` nor `asyncDispose`. */
export function syncFile(file: FileHandle | undefined): Promise<void> {
  if (file === undefined) return Promise.resolve();
  return 'pnp' in process.versions ? promisify(fsync)(file.fd) : file.sync();
}
