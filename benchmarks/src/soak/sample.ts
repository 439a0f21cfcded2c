import fs from 'node:fs';
import path from 'node:path';
import { setImmediate, setTimeout as sleep } from 'node:timers/promises';
import { countTableEntries } from './count-table-entries.js';
import { countTimers } from './count-timers.js';
import { MiB, type Running } from './workload.js';

/** The first match counts. */
const fileKinds = {
  'LevelDB tables': /\.ldb$/,
  'LevelDB logs': /^\d+\.log$/,
  'MANIFEST and LOG': /^(MANIFEST-|LOG)/,
  'Raft log': /\.wal$|^next\.tmp$/,
  history: /\.history$/,
  'other files': /./,
};
type FileKind = keyof typeof fileKinds;
type Memory = 'heap' | 'buffers' | 'RSS' | 'table entries';

/** The state of one workload's process between two rounds. Sizes are in MiB. */
export type Sample = Readonly<Record<FileKind | Memory | 'descriptors' | 'timers' | 'keys' | 'files', number>> & {
  readonly seconds: number;
  readonly operations: number;
  /** The number of data directories. */
  readonly stores: number;
  /** In µs, since the previous sample. */
  readonly 'CPU per operation': number;
  readonly live?: number | undefined;
  readonly 'lock cost'?: number | undefined;
};

function measureFiles(folder: string): Pick<Sample, FileKind | 'files'> {
  const kinds = Object.keys(fileKinds) as FileKind[];
  const sizes = Object.fromEntries(kinds.map((kind) => [kind, 0])) as Record<FileKind, number>;
  let files = 0;
  const visit = (directory: string): void => {
    for (const name of namesIn(directory)) {
      const found = fs.statSync(path.join(directory, name), { throwIfNoEntry: false });
      // The second name of a live table takes no space.
      if (name.startsWith('pinned-') && found?.nlink !== 1) continue;
      if (found?.isDirectory() === true) visit(path.join(directory, name));
      else sizes[kinds.find((kind) => fileKinds[kind].test(name))!] += (found?.size ?? 0) / MiB;
      files++;
    }
  };
  visit(folder);
  return { ...sizes, files };
}

/** A running store may remove a directory at any time, and Windows has no `/dev/fd`. */
function namesIn(directory: string): readonly string[] {
  try {
    return fs.readdirSync(directory);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return [];
    throw error;
  }
}

export async function measure(
  running: Running,
  folder: string,
): Promise<Omit<Sample, 'seconds' | 'operations' | 'CPU per operation'>> {
  const { count: keys } = await running.kv.range({ gte: '\0' }, { countOnly: true });
  await sleep((running.lingerMs ?? 1_000) + 100);
  const timers = countTimers();
  gc!();
  // Finalizers run between the two collections.
  await setImmediate();
  gc!();
  const { heapUsed, arrayBuffers, rss } = process.memoryUsage();
  return {
    ...{
      heap: heapUsed / MiB,
      buffers: arrayBuffers / MiB,
      RSS: rss / MiB,
      'table entries': await countTableEntries(),
    },
    ...{ descriptors: namesIn('/dev/fd').length, timers, keys, ...measureFiles(folder) },
    ...{
      stores: namesIn(folder).length,
      live: running.liveBytes && running.liveBytes / MiB,
      'lock cost': running.lockCost,
    },
  };
}
