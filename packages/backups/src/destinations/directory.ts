import { retryWhileBusy, syncFile } from '@coterie/system';
import fs from 'node:fs/promises';
import { dirname, join, resolve, sep } from 'node:path';
import { diskQueue } from '../disk-queue.js';
import type { Destination } from './destination.js';

const unfinished = '.partial';

/** A directory, which is created at the first backup. */
export function directoryDestination(path: string): Destination {
  const prefix = join(resolve(path), sep);
  const queue = diskQueue();
  return {
    prefix,
    files: {
      put: (name, data, { signal }) => queue(() => writeAtomically(prefix + name, data), signal),
      get: async (name) => (await fs.open(prefix + name)).createReadStream(),
      list: ({ signal }) => queue(() => fs.readdir(prefix), signal),
      delete: (name, { signal }) => queue(() => fs.rm(prefix + name, { force: true }), signal),
    },
    checkMounted: (signal) => queue(() => checkMounted(prefix), signal),
    clearUploads: (select, signal) => queue(() => clearUploads(prefix, select), signal),
  };
}

async function checkMounted(prefix: string): Promise<void> {
  const names = await fs.readdir(prefix).catch(noneIfMissing);
  if (names.length > 0) return;
  const remedy = 'mount it. If you have deleted its backups on purpose, put any file into it';
  throw new Error(`${prefix} is missing or empty, although this member has stored a backup there: ${remedy}`);
}

/** Turns the error of listing a directory that does not exist into an empty list. */
export function noneIfMissing(error: unknown): never[] {
  if ((error as NodeJS.ErrnoException | undefined)?.code !== 'ENOENT') throw error;
  return [];
}

async function clearUploads(prefix: string, select: (name: string) => boolean): Promise<void> {
  // The upload that follows creates a missing directory.
  for (const name of await fs.readdir(prefix).catch(() => [])) {
    if (name.endsWith(unfinished) && select(name.slice(0, -unfinished.length)))
      await fs.rm(prefix + name, { force: true });
  }
}

async function writeAtomically(path: string, data: AsyncIterable<Uint8Array>): Promise<void> {
  await fs.mkdir(dirname(path), { recursive: true });
  const file = await fs.open(path + unfinished, 'wx', 0o600);
  try {
    for await (const chunk of data) await file.writeFile(chunk);
    await syncFile(file);
    await retryWhileBusy(() => fs.rename(path + unfinished, path));
    // Windows and some network file systems cannot sync a directory. There, this makes the name durable.
    await syncFile(file);
  } finally {
    await file.close().finally(() => fs.rm(path + unfinished, { force: true }));
  }
  const directory = await fs.open(dirname(path)).catch(() => undefined);
  await syncFile(directory).catch(() => undefined);
  await directory?.close();
}
