import { invalid } from '@coterie/errors';

const MiB = 2 ** 20;

/** The range of the option `memoryBytes`. At `full`, every part but the caches has its largest size. */
export const budgetBytes = { min: 64 * MiB, full: 512 * MiB } as const;

/** More is not used. The cache's index grows in one step, which blocks the event loop for longer with each doubling. */
const usedBytesMax = 4096 * MiB;
/** With smaller tables, LevelDB rewrites its first level too often. */
const writeBufferBytesMin = 4 * MiB;

/** The share of `undoBytes` for the history's indexes. The rest caches replaced records. */
export const indexShare = 3 / 4;

/** A member's budget, and the container's limit or the machine's memory. */
export interface MemorySizes {
  readonly memoryBytes: number;
  /** @see StoreLimits.indexBytes */
  readonly indexBytes?: number;
  readonly limitBytes: number;
}

/** The sizes that follow from a budget. `StoreLimits` describes them. */
export type MemoryShares = Readonly<
  Record<
    `${'cache' | 'scanned' | 'checkpoint' | 'undo' | 'prefetch' | 'unapplied' | 'writeBuffer' | 'tableCopy'}Bytes`,
    number
  >
>;

/** What the parts of a store occupy now, in bytes. */
export type MemoryUse = Readonly<Record<'cache' | 'memtables' | 'ranges' | 'history' | 'prefetch' | 'leveldb', number>>;

/**
 * Divides a member's memory budget.
 *
 * The peak is a member that catches up. It has three checkpoints' worth of memtables and as much in unapplied entries,
 * which is three quarters of the budget, but its linearizable reads wait. A member that serves has at most two
 * checkpoints' worth of memtables, and few unapplied entries.
 *
 * Above the full budget only the caches of records and ranges gain from more memory. The first may take a quarter more
 * than its limit, as waste.
 *
 * @param given an explicit checkpoint threshold, which wins
 */
export function memoryShares(memoryBytes: number, given?: number): MemoryShares {
  const base = Math.min(memoryBytes, budgetBytes.full);
  const share = (part: number): number => Math.ceil(base * part);
  const extra = (part: number): number => Math.floor((Math.min(memoryBytes, usedBytesMax) - base) * part);
  const checkpointBytes = given ?? share(1 / 8);
  return {
    cacheBytes: share(1 / 8) + extra(3 / 4),
    scannedBytes: share(1 / 32) + extra(1 / 16),
    checkpointBytes,
    undoBytes: share(1 / 8),
    prefetchBytes: share(1 / 16),
    unappliedBytes: Math.min(3 * checkpointBytes, Number.MAX_SAFE_INTEGER),
    writeBufferBytes: Math.max(writeBufferBytesMin, share(3 / 128)),
    // A small budget has less to spare, because its write buffers are larger than their share.
    tableCopyBytes: Math.max(writeBufferBytesMin, share(1 / 8) - writeBufferBytesMin),
  };
}

/**
 * Checks the option `memoryBytes`.
 *
 * @param limitBytes the container's limit or the machine's memory, of which the default is an eighth
 * @throws CoterieError ERR_INVALID_ARGUMENT
 */
export function resolveMemoryBytes(given: unknown, limitBytes: number): number {
  const { min, full } = budgetBytes;
  if (given === undefined) return Math.min(full, Math.max(min, Math.floor(limitBytes / 8)));
  if (typeof given === 'number' && given >= min && given <= Number.MAX_SAFE_INTEGER) return Math.floor(given);
  throw invalid('memoryBytes', `must be a number of bytes, at least ${min} (${min / MiB} MiB)`);
}

/**
 * As {@link resolveMemoryBytes}. Only an explicit budget shrinks the history's indexes: the history is as long in a
 * small container, and without them each page of an earlier revision reads whole files. They are built on demand.
 */
export function resolveMemory(given: unknown, limitBytes: number): MemorySizes {
  const sizes = { memoryBytes: resolveMemoryBytes(given, limitBytes), limitBytes };
  return given === undefined ? { ...sizes, indexBytes: memoryShares(budgetBytes.full).undoBytes * indexShare } : sizes;
}
