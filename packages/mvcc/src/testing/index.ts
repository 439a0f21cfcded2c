/**
 * A simulated disk for durability tests. It loses and tears writes, fails and fills up, reproducibly from a seed and in
 * virtual time.
 *
 * @packageDocumentation
 * @example
 * ```ts
 * import { MemoryDisk } from '@coterie/mvcc/testing';
 *
 * const disk = new MemoryDisk({ random: { nextInt: (n) => n - 1 }, schedule: (_latencyMs, fn) => fn() });
 * const file = disk.files.open('a', 'create');
 * disk.files.write(file, Uint8Array.of(1, 2, 3), 0);
 * disk.crash(); // neither the bytes nor the name were synced
 * ```
 */
export {
  MemoryDisk,
  SimulatedStop,
  type DiskCounters,
  type DiskFaults,
  type MemoryDiskOptions,
  type DiskOperation,
  type DiskSaboteur,
  type DiskStrike,
} from '@coterie/wal/testing';
export { type OrderedOperation, type OrderedSaboteur, ModelOrderedStores, type Complete } from '@coterie/store/testing';
export { ModelEngine, type ModelEngineOptions } from '@coterie/kv/testing';
