import { invalid } from '@coterie/errors';
import { budgetBytes, indexShare, memoryShares } from './memory-budget.js';

const KiB = 1024;
const MiB = 1024 * KiB;

/** Limits on a store's memory, files and work per event-loop iteration. They are local, so members may differ. */
export interface StoreLimits {
  /** The budget from which `memoryShares` derives the sizes that have no default here; default 512 MiB. */
  readonly memoryBytes: number;
  /** Bytes of changes in memory, or of entries in the log, that begin a checkpoint. Twice as many are an overload. */
  readonly checkpointBytes: number;
  /**
   * How far that threshold may rise below feature level 9, and the measure for reopening LevelDB; default: a given
   * `checkpointBytes`, or 64 MiB.
   */
  readonly checkpointBytesMax: number;
  /** Changes and entries that begin a checkpoint: about 2 s of replay after a restart; default 200,000. */
  readonly checkpointOperations: number;
  /**
   * Bytes of records in one batch of a checkpoint; default 2 MiB. A batch is one native string, which is copied in one
   * call when it grows. At 32 MiB that blocked the event loop for 12 ms, and its sync delayed those of the log.
   */
  readonly checkpointBatchBytes: number;
  /** Records in one slice of a checkpoint, a snapshot or a scan; default 512, about a millisecond. */
  readonly sliceRecords: number;
  /** Bytes in one slice, and in one read or write of a file; default 512 KiB. */
  readonly sliceBytes: number;
  /** Bytes of cached records. */
  readonly cacheBytes: number;
  /** Bytes of the keys that range reads found; a quarter of `cacheBytes` if only that is given. */
  readonly scannedBytes: number;
  /** Bytes of one of LevelDB's two write buffers. */
  readonly writeBufferBytes: number;
  /** Bytes of verified copies of the filters and indexes of LevelDB's tables. Beyond it, gets read them again. */
  readonly tableCopyBytes: number;
  /** Bytes of ranges loaded for entries that will be applied. One range is always taken. */
  readonly prefetchBytes: number;
  /** Bytes of checkpointed history that stay in memory for watches; default 2 MiB. */
  readonly recentBytes: number;
  /** Bytes of one history file, beyond which the next revision goes to a new one; default 4 MiB. */
  readonly segmentBytes: number;
  /** Open views; default 10,000, beyond it ERR_OVERLOADED. */
  readonly views: number;
  /**
   * Bytes of memory that old views may hold back, beyond which the oldest end with ERR_OVERLOADED; default 256 MiB.
   * Views of compacted revisions may keep as many bytes of files, and end with ERR_COMPACTED beyond that.
   */
  readonly viewBytes: number;
  /** Bytes of indexes and cached records for reads of earlier revisions. Beyond it they are slower. */
  readonly undoBytes: number;
  /** Replaces the indexes' three quarters of `undoBytes`. */
  readonly indexBytes?: number;
  /** Reads that wait for the disk; default 100,000, beyond it ERR_OVERLOADED. */
  readonly pendingReads: number;
}

const fixedDefaults = {
  checkpointOperations: 200_000,
  checkpointBatchBytes: 2 * MiB,
  sliceRecords: 512,
  sliceBytes: 512 * KiB,
  recentBytes: 2 * MiB,
  segmentBytes: 4 * MiB,
  views: 10_000,
  viewBytes: 256 * MiB,
  pendingReads: 100_000,
};

/**
 * Merges the given limits with the defaults. @throws CoterieError ERR_INVALID_ARGUMENT unless all are positive integers
 */
export function resolveStoreLimits(given: Partial<StoreLimits> = {}): StoreLimits {
  const { memoryBytes = budgetBytes.full, checkpointBytes, cacheBytes } = given;
  const checkpointBytesMax = memoryShares(budgetBytes.full, checkpointBytes).checkpointBytes;
  const shares = memoryShares(memoryBytes);
  const indexBytes = Math.ceil((given.undoBytes ?? shares.undoBytes) * indexShare);
  const limits = { ...fixedDefaults, ...shares, memoryBytes, checkpointBytesMax, indexBytes };
  if (cacheBytes !== undefined) limits.scannedBytes = cacheBytes / 4;
  for (const name of Object.keys(limits) as (keyof StoreLimits)[]) {
    const value = given[name];
    if (value === undefined) continue;
    if (!Number.isSafeInteger(value) || value < 1) {
      throw invalid(`store.limits.${name}`, `must be a positive integer, not ${String(value)}`);
    }
    limits[name] = value;
  }
  return limits;
}
