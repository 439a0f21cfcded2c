import fs from 'node:fs';
import path from 'node:path';
import { startWorkers, Worker } from '../load/worker.js';
import type { Build } from './builds.js';
import type { StoreSize } from './cases.js';
import type { DataOrder } from './data-process.js';
import type { ProcessOptions } from './open-build.js';

const dataProgram = new URL('./data-process.js', import.meta.url);

/** Runs one order in a new process, and kills that process with whatever it has left open. */
export async function runAndKill<T>(build: Build, size: StoreSize, dataDir: string, order: DataOrder): Promise<T> {
  const given: ProcessOptions = { ...size, dist: build.dist, dataDir };
  const worker = new Worker(build.name, dataProgram, given);
  await startWorkers([worker]);
  try {
    return await worker.ask<T>(order);
  } finally {
    worker.signal('SIGKILL');
    await worker.close();
  }
}

/** Writes each kind of data directory once, and hands out copies, so that every run starts from the same state. */
export class DataDirs {
  readonly #folder: string;
  readonly #originals = new Map<string, string>();

  constructor(folder: string) {
    this.#folder = folder;
  }

  /** Calls `use` with a copy of the directory that `order` leaves, and then deletes the copy. */
  async withCopy<T>(build: Build, size: StoreSize, order: DataOrder, use: (dir: string) => Promise<T>): Promise<T> {
    const id = JSON.stringify([build.dist, size.keys, size.valueBytes, size.memoryBytes, order]);
    let original = this.#originals.get(id);
    if (original === undefined) {
      original = fs.mkdtempSync(path.join(this.#folder, 'original-'));
      await runAndKill(build, size, original, order);
      this.#originals.set(id, original);
    }
    const copy = fs.mkdtempSync(path.join(this.#folder, 'data-'));
    try {
      fs.cpSync(original, copy, { recursive: true });
      return await use(copy);
    } finally {
      fs.rmSync(copy, { recursive: true, force: true, maxRetries: 5, retryDelay: 100 });
    }
  }
}
