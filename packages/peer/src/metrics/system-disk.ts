import { promises as fs } from 'node:fs';
import { join } from 'node:path';
import { clearTimeout, setTimeout } from '@coterie/system';
import { blockBytes } from '@coterie/wal';
import { sample, type Readings } from './catalog.js';

/** A scrape waits this long for the file system, in ms. It then reports the previous values. */
const diskWaitMs = 500;

/** Measures the data directory and its file system on demand. */
export class DiskMeter {
  readonly #dataDir: string;
  #last: Readings = {};
  /** Only one measurement runs at a time, so that a hung disk cannot use up the thread pool. */
  #measuring: Promise<void> | undefined;
  #hung = false;

  constructor(dataDir: string) {
    this.#dataDir = dataDir;
  }

  /** Never rejects. */
  async read(): Promise<Readings> {
    if (this.#hung) return this.#last;
    const measuring = (this.#measuring ??= this.#measure());
    let timer: NodeJS.Timeout | undefined;
    await Promise.race([measuring, new Promise((resolve) => (timer = setTimeout(resolve, diskWaitMs)))]);
    clearTimeout(timer);
    this.#hung = this.#measuring === measuring;
    return this.#last;
  }

  async #measure(): Promise<void> {
    try {
      const told = await fs.statfs(this.#dataDir);
      const unit = await new Promise<number>((resolve) => blockBytes(this.#dataDir, told, resolve));
      const space = {
        coterie_disk_available_bytes: [sample(told.bavail * unit)],
        coterie_disk_size_bytes: [sample(told.blocks * unit)],
      };
      // Free space is reported even if listing the files takes too long.
      this.#last = { ...this.#last, ...space };
      this.#last = { ...space, coterie_data_dir_bytes: [sample(await sizeOf(this.#dataDir))] };
    } catch {
      this.#last = {};
    }
    this.#measuring = undefined;
    this.#hung = false;
  }
}

/**
 * The size of all files below a directory. Files that are deleted meanwhile, or are unreadable, count as empty.
 *
 * @param linked the counted files that have several names, as each table of an open store has
 */
async function sizeOf(directory: string, linked = new Set<bigint>()): Promise<number> {
  let bytes = 0;
  for (const entry of await fs.readdir(directory, { withFileTypes: true }).catch(() => [])) {
    const path = join(directory, entry.name);
    if (entry.isDirectory()) {
      bytes += await sizeOf(path, linked);
      continue;
    }
    const file = await fs.lstat(path, { bigint: true }).catch(() => undefined);
    if (file === undefined || linked.has(file.ino)) continue;
    if (file.nlink > 1) linked.add(file.ino);
    bytes += Number(file.size);
  }
  return bytes;
}
