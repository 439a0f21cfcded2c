import fs from 'node:fs';
import v8 from 'node:v8';

/** Running totals of a process. Only the difference between two readings has a meaning. */
export interface Reading {
  /** Of all threads. */
  readonly cpuUs: number;
  /** Allocated on the main thread's heap. The contents of buffers are outside it. */
  readonly heapBytes: number;
  readonly promises: number;
}

/** Counting these slows the process down, so each is switched on when it is needed. */
export type Counter = 'heapBytes' | 'promises';

const usedHeapBytes = (): number => v8.getHeapStatistics().used_heap_size;

/** The CPU time of all threads so far. */
export function cpuUs(): number {
  const { user, system } = process.cpuUsage();
  return user + system;
}

/**
 * What this process has written to files and sockets so far. Only Linux reports it: elsewhere it is null.
 *
 * `write_bytes` would leave the sockets out, but it counts whole units of the page cache. With large folios, it showed
 * 15 kB for a put of 256 bytes.
 */
export function writtenBytes(): number | null {
  const file = '/proc/self/io';
  const found = fs.existsSync(file) ? /^wchar: (\d+)/m.exec(fs.readFileSync(file, 'utf8')) : null;
  return found && Number(found[1]);
}

/** Measures the process that it runs in. */
export class ProcessMeter {
  #promises = 0;
  #heapBytes = 0;
  #heap: { readonly collections: v8.GCProfiler; readonly fromBytes: number } | undefined;

  start(counter: Counter): void {
    if (counter === 'heapBytes') this.#watchHeap();
    else v8.promiseHooks.onInit(() => this.#promises++);
  }

  read(): Reading {
    if (this.#heap !== undefined) {
      // What was allocated is either still on the heap, or a collection has freed it.
      this.#heapBytes += usedHeapBytes() - this.#heap.fromBytes;
      for (const { beforeGC, afterGC } of this.#heap.collections.stop().statistics) {
        this.#heapBytes += beforeGC.heapStatistics.usedHeapSize - afterGC.heapStatistics.usedHeapSize;
      }
      this.#watchHeap();
    }
    return { cpuUs: cpuUs(), heapBytes: this.#heapBytes, promises: this.#promises };
  }

  #watchHeap(): void {
    const collections = new v8.GCProfiler();
    collections.start();
    this.#heap = { collections, fromBytes: usedHeapBytes() };
  }
}
