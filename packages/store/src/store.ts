import type { CoterieError } from '@coterie/errors';
import type { SnapshotMeta, SnapshotSink, SnapshotSource } from '@coterie/raft';
import type { MemoryUse } from './memory-budget.js';
import type { FileWalk } from './ordered/ordered-store.js';
import type { StoreStatistics } from './store-statistics.js';
import type { BinaryKey, KeyRange } from '@coterie/kv/commands';
import type { FrozenState, KeyedRecord, KeyRecord, PageSize, RevisionEvents, StoreState } from './types.js';
import type { StoreView, VersionPage, Wanted } from './types.js';

/** The state machine's callbacks. */
export interface StoreHost {
  /** If set, applied entries stay in memory: they start no checkpoint, and write no history. */
  readonly dryRun?: boolean;
  /** The state to freeze into a checkpoint, as of the last applied entry. Called between two applies. */
  freeze(): FrozenState;
  /** Work on a received state before it is committed. Each step gets its own event-loop iteration. */
  prepare?(state: StoreState): Iterator<unknown>;
  /** The size of all live records, as of the last applied entry. Without it, the store finds less of its garbage. */
  liveBytes?(): number | undefined;
  /** The checkpoint of this state is durable. */
  checkpointed(state: StoreState): void;
  failed(error: Error): void;
}

/**
 * The newest version of each key on disk, the changes since the last checkpoint in memory, and the revision history.
 *
 * Apply is synchronous. The Raft log is redo-only: after a restart, the state machine replays the entries after
 * `recovered()`.
 */
export interface Store {
  /** The state of the last durable checkpoint. */
  recovered(): StoreState;
  attach(host: StoreHost): void;

  // ------------------------------------------------------------------------------------------ apply, synchronous
  /**
   * Loads what an entry will read.
   *
   * @returns true if it is already in memory; otherwise `ready` is called once, later
   */
  prefetch(wanted: Wanted, ready: () => void): boolean;
  /**
   * Whether an entry may be applied now. False while a checkpoint is running and memory holds several times
   * `checkpointBytes`, or while the files are reopened; `ready` is then called once, later. A store without
   * this method never throttles.
   */
  hasRoom?(ready: () => void): boolean;
  /** The newest version. A key that was not prefetched is read from disk synchronously: correct, only slower. */
  lookup(key: BinaryKey): KeyRecord | undefined;
  /**
   * The first `limit` live records of a range, in key order. It may end once keys and values exceed `stopBytes`.
   * @returns undefined if the range is not in memory: prefetch it and retry
   */
  scan(range: KeyRange, limit: number, stopBytes?: number): readonly KeyedRecord[] | undefined;
  /**
   * Adds the changes of one revision to the memtable, the cache and the history. The store takes ownership of them: a
   * value that is part of a larger buffer is replaced by a copy, in its record.
   */
  commit(change: RevisionEvents): void;
  /** Called with the size of every applied entry, even one without changes. May start a checkpoint. */
  entryApplied(index: number, bytes: number): void;
  /**
   * Periodic maintenance, called about once a second. Starts an early checkpoint if that is cheap (few keys changed
   * many times) or the store is idle. An idle store also frees its spare buffers.
   */
  look?(): void;
  /** What the parts of the memory budget occupy. */
  memoryUse?(): MemoryUse;
  /** Resolves when the checkpoint in progress has ended in any way; undefined if there is none. */
  readonly runningCheckpoint?: Promise<void> | undefined;
  /** Checkpoints everything applied so far. Also resolves if the store closes or fails first. */
  checkpointNow(): Promise<void>;
  /**
   * As {@link checkpointNow}, but only if a checkpoint is running or an idle store would start one. Called before
   * closing: otherwise a series of short-lived processes might never complete a checkpoint.
   */
  checkpointIfWorth?(): Promise<void>;
  /** As {@link checkpointNow}, and then clears the caches. Call it between entries, while nothing is prefetched. */
  unload(): Promise<void>;
  /**
   * Advances the compact revision. The next checkpoint may delete the history below it. If it is above the newest
   * revision, that advances too, and the next change gets the revision after it.
   */
  compact(revision: number): void;
  /**
   * The compact revision that limits the history files to `maxBytes`; 0 if they are within it. The result is local,
   * because other members may split their files elsewhere.
   */
  historyFrom(maxBytes: number): number;
  /**
   * Resolves when the history files that hold only changes below a compacted revision are deleted. Starts a checkpoint
   * if there was none since the compaction, and waits for reads and exports that hold the files.
   *
   * @throws CoterieError ERR_CLOSED, ERR_STORAGE
   */
  deleteCompacted(revision: number): Promise<void>;
  /** Reports that this member's log is durable up to this index. */
  logDurable(index: number): void;
  /** Starts a checkpoint of everything applied, unless one is running. Used when a member needs a newer snapshot. */
  checkpointSoon(): void;
  /** Set while a checkpoint waits for disk space, or anything for a file descriptor. */
  readonly noSpace: CoterieError | undefined;
  /** Retries the postponed checkpoint, if there is one. */
  retryCheckpoint(): void;
  /** True while memtable and frozen memtable are both full: proposals get ERR_OVERLOADED. */
  readonly overloaded: boolean;
  /**
   * A progress counter, defined while `prefetch` is loading or an overloaded store waits for its checkpoint. It changes
   * with each disk operation that completes for them. Undefined otherwise, also while a checkpoint is postponed.
   */
  readonly diskWait: number | undefined;

  // ------------------------------------------------------------------------------------------ reads
  /** The newest version if memory has the answer; otherwise 'on-disk'. */
  peek(key: BinaryKey): KeyRecord | undefined | 'on-disk';
  /** @throws CoterieError ERR_CORRUPT */
  get(key: BinaryKey): Promise<KeyRecord | undefined>;
  /** The state at this moment, pinned. */
  view(): StoreView;
  /**
   * The state at an earlier revision, pinned. It outlives a compaction, unless that must free the view's files.
   *
   * @throws CoterieError ERR_COMPACTED, ERR_FUTURE_REVISION
   */
  viewAt(revision: number): Promise<StoreView>;
  /**
   * The retained versions and deletions of a key, from revision `through` backward. The oldest is the one that was
   * current at the compact revision.
   *
   * @throws CoterieError as `viewAt`
   */
  versions?(key: BinaryKey, through: number, size: PageSize): Promise<VersionPage>;
  /** Changes from this revision on are in memory, so that `changes` needs no file for them. */
  readonly recentFrom: number;
  /**
   * Reads about `maxBytes` of consecutive revisions, starting at `from`, and at least one if there is one. `next` is
   * the revision to continue from. Calls back synchronously from memory, and asynchronously from files.
   */
  changes(
    from: number,
    maxBytes: number,
    done: (error: Error | undefined, changes: readonly RevisionEvents[], next: number) => void,
  ): void;

  // ------------------------------------------------------------------------------------------ snapshots
  openSnapshot(): Promise<{
    readonly state: StoreState;
    readonly meta: Omit<SnapshotMeta, 'conf'>;
    readonly source: SnapshotSource;
  }>;
  receiveSnapshot(meta: SnapshotMeta): Promise<SnapshotSink>;
  /** Makes the committed snapshot current: after it `recovered()` is the snapshot's state and every cache is new. */
  installSnapshot(meta: SnapshotMeta): void;

  /** A walk over the store's files, for scrubbing; undefined if it has none. */
  files?(): FileWalk | undefined;
  /** An order-independent sum over all live records, read from disk and memory: equal on members at equal revision. */
  contentHash(): Promise<{ readonly revision: number; readonly hash: string; readonly keys: number }>;
  readonly statistics: StoreStatistics;
  close(): Promise<void>;
}
