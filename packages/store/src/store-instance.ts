import { hasCode, invariant, type CoterieError } from '@coterie/errors';
import { type BackgroundFiles, storageError } from '@coterie/wal';
import { ApplyThrottle } from './checkpoint/apply-throttle.js';
import { Backlog } from './checkpoint/backlog.js';
import type { StoredCheckpoint } from './checkpoint/checkpoint-record.js';
import { DiskCapacity } from './checkpoint/disk-capacity.js';
import { DurableIndex } from './checkpoint/durable-index.js';
import { EarlyHistory } from './checkpoint/early-history.js';
import { slicesPerStep, writeCheckpoint } from './checkpoint/write-checkpoint.js';
import { completion, type Defer } from './completion.js';
import { History } from './history/history.js';
import type { DiskImage } from './images/disk-image.js';
import { DiskImages } from './images/disk-images.js';
import { Layers } from './memory/layers.js';
import { ScannedKeys } from './memory/scanned-keys.js';
import type { Memtable } from './memory/memtable.js';
import { RecentChanges } from './memory/recent-changes.js';
import { RecordCache } from './memory/record-cache.js';
import { ValueSlabs } from './memory/value-slabs.js';
import type { OrderedKey, OrderedStore, OrderedStores } from './ordered/ordered-store.js';
import { leaseBytes } from './pages/paged-state.js';
import { PastReads } from './read/past-reads.js';
import { PointReads } from './read/point-reads.js';
import { Prefetch } from './read/prefetch.js';
import { Views } from './read/views.js';
import { closedError } from './store-errors.js';
import type { StoreLimits } from './store-limits.js';
import type { StoreCounters } from './store-statistics.js';
import type { StoreHost } from './store.js';
import type { FrozenState } from './types.js';

/** What all instances of a store share. */
export interface StorePorts {
  readonly background: BackgroundFiles;
  readonly ordered: OrderedStores;
  readonly defer: Defer;
  readonly limits: StoreLimits;
}

/** A directory `store-<n>`, its open ordered store, and the checkpoint that was found or received there. */
export interface InstanceFiles {
  readonly directory: string;
  readonly store: OrderedStore;
  readonly checkpoint: StoredCheckpoint;
}

/** The contents of a checkpoint, frozen between two applies. */
interface Frozen {
  readonly state: FrozenState;
  /** The revision of the previous checkpoint. */
  readonly previous: number;
  readonly frozen: Memtable;
  readonly liveBytes: number | undefined;
  readonly deleted: readonly OrderedKey[];
}

/** A multiple of `checkpointBytes`. It exceeds the overload threshold, so that what a leader accepted is applied. */
const throttleFactor = 3;
/** How much LevelDB's journals may grow, as a share of `checkpointBytesMax`. Both bound the work of a start. */
const journalShare = 1 / 8;
const journalBytesMin = 64 * 1024;

/**
 * The parts of one stored state (disk, history, memtables, caches), and the checkpoints that move data between them.
 * Installing a snapshot creates a new instance, so that no part can keep anything of the old state.
 */
export class StoreInstance {
  /** Without the first checkpoint, whose lease pages must not stay in memory. */
  readonly files: Omit<InstanceFiles, 'checkpoint'>;
  readonly layers: Layers;
  readonly prefetch: Prefetch;
  readonly reads: PointReads;
  readonly views: Views;
  readonly past: PastReads;
  readonly recent: RecentChanges;
  readonly history: History;
  readonly backlog: Backlog;
  readonly throttle: ApplyThrottle;
  readonly durable = new DurableIndex();
  readonly slabs = new ValueSlabs();
  /** The last durable checkpoint. */
  checkpoint: StoredCheckpoint;
  /** The image of {@link checkpoint}. Undefined from the first batch of the next checkpoint until that completes. */
  checkpointImage: DiskImage | undefined;
  /** Resolves when the checkpoint in progress has ended in any way; undefined if there is none. */
  running: Promise<void> | undefined;
  /** A checkpoint that failed because the disk is full. It is retried with the same contents. */
  postponed: (Frozen & { readonly reason: CoterieError }) | undefined;
  compactRevision: number;
  /** Bytes of the history files that the next checkpoint frees. */
  compactedBytes = 0;
  broken = false;
  readonly #ports: StorePorts;
  readonly #host: StoreHost;
  readonly #counters: StoreCounters;
  readonly #images: DiskImages;
  readonly #capacity: DiskCapacity;
  readonly #early: EarlyHistory;
  /** Callers that wait for the history files below a revision to be deleted. */
  readonly #deletions = new Set<{ readonly revision: number; readonly done: (error: Error | undefined) => void }>();
  #reclaiming = false;
  /** Whether the host calls `hasRoom`. One that does not may read the disk synchronously at any time. */
  #canPauseApply = false;
  #closed = false;

  constructor(files: InstanceFiles, ports: StorePorts, host: StoreHost, counters: StoreCounters) {
    const { directory, store, checkpoint } = files;
    const { background, ordered, defer, limits } = ports;
    this.files = { directory, store };
    this.#ports = ports;
    this.#host = host;
    this.#counters = counters;
    this.backlog = new Backlog(limits);
    this.backlog.checkpointed(checkpoint.state);
    this.throttle = new ApplyThrottle(() => throttleFactor * this.backlog.thresholdBytes);
    this.checkpoint = checkpoint;
    this.compactRevision = checkpoint.state.compactRevision;
    // Damage fails the store as well as the read. A member with a damaged state must not continue, least of all as
    // leader: it could neither serve that record nor send its state to another member.
    this.#images = new DiskImages({ directory, store, ordered, limits, counters, damaged: this.fail });
    const [cache, scanned] = [new RecordCache(limits.cacheBytes), new ScannedKeys(limits.scannedBytes)];
    this.layers = new Layers(this.#nextCheckpointImage(), cache, scanned, checkpoint.state.keys);
    this.prefetch = new Prefetch(this.layers, limits, this.fail);
    this.reads = new PointReads(this.layers, limits.pendingReads, defer);
    this.recent = new RecentChanges(checkpoint.state.revision, limits);
    this.history = new History(background, directory, checkpoint.history, limits, this.fail);
    this.views = new Views(this.layers, this.reads, limits, defer);
    this.past = new PastReads(this, limits, defer);
    this.#capacity = new DiskCapacity(background, directory);
    const { history, recent, fail } = this;
    this.#early = new EarlyHistory({ history, recent, store, capacity: this.#capacity, limits, fail });
  }

  /** Marks the instance as broken and reports the first failure to the host. */
  readonly fail = (error: Error): void => {
    if (this.#closed || this.broken) return;
    this.broken = true;
    this.#endDeletions(error);
    this.#host.failed(storageError('the store failed', error));
  };

  /** Starts a checkpoint, or retries the postponed one. Does nothing while one is running, or after the end. */
  startCheckpoint(): void {
    if (this.running !== undefined || this.#closed || this.broken) return;
    const contents = this.postponed ?? this.#freeze();
    this.running = this.#write(contents)
      .then(() => {
        this.postponed = undefined;
      })
      .catch((error: unknown) => {
        if (!hasCode(error, 'ERR_NO_SPACE')) this.fail(error as Error);
        else this.postponed = { ...contents, reason: error };
      })
      .finally(() => {
        this.running = undefined;
        this.throttle.release();
        this.#settleDeletions();
      });
  }

  /** @see Store.hasRoom */
  hasRoom(ready: () => void): boolean {
    const { unavailable } = this.files.store;
    this.#canPauseApply = true;
    unavailable?.then(ready).catch(this.fail);
    return unavailable === undefined && this.throttle.admits(this.layers.memtables.bytes, ready);
  }

  /** Frees memory between checkpoints: see {@link EarlyHistory}. */
  writeHistoryIfDue(): void {
    const { active, frozen } = this.layers.memtables;
    if (frozen === undefined && !this.#closed && !this.broken) this.#early.startIfDue(active, this.checkpoint.state);
  }

  /** Looks for the garbage of earlier processes, even if no checkpoint comes. Only the first call does anything. */
  beginReclaiming(): void {
    if (!this.#reclaiming && !this.broken) this.#reclaim(this.#host.liveBytes?.(), []);
  }

  /** Calls `done` once the history files below a compacted revision are deleted. */
  awaitDeletion(revision: number, done: (error: Error | undefined) => void): void {
    if (this.#closed || this.broken) done(closedError());
    else this.#deletions.add({ revision, done });
    this.#settleDeletions();
  }

  /** Ends all reads and closes the files. Idempotent. Failures of work in progress do not reject it. */
  async close(): Promise<void> {
    if (!this.#stop(closedError())) return;
    this.views.endAll(closedError());
    await this.running;
    await this.#closeFiles();
  }

  /** As `close`, but waits for open views and reads to finish. For an instance that a snapshot has replaced. */
  async retire(): Promise<void> {
    // Pending deletions succeed: all files of this instance are about to be removed.
    if (!this.#stop(undefined)) return;
    await this.running;
    this.layers.image.release();
    this.#releaseCheckpointImage();
    await this.#images.drained();
    await this.#closeFiles();
  }

  /** Cancels the running checkpoint and ends pending deletions. @returns false if it was already stopped */
  #stop(deletionError: Error | undefined): boolean {
    if (this.#closed) return false;
    this.#closed = true;
    this.durable.abandon();
    this.#endDeletions(deletionError);
    return true;
  }

  /** The ordered store is closed even after an error: while it is open, its directory stays locked. */
  async #closeFiles(): Promise<void> {
    try {
      await this.#early.running;
      await this.#images.close();
      await this.history.close();
    } finally {
      await completion<undefined>((done) => this.files.store.close(done));
    }
  }

  #freeze(): Frozen {
    const state = this.#host.freeze();
    const store = this.recent.lastRevision;
    invariant(state.revision === store, 'a checkpoint holds every change', { state: state.revision, store });
    const frozen = this.layers.freeze(this.#images.next());
    this.backlog.frozen();
    const garbage = { liveBytes: this.#host.liveBytes?.(), deleted: this.layers.deleted.take() };
    return { state, previous: this.checkpoint.state.revision, frozen, ...garbage };
  }

  /** A compaction that fills the disk makes LevelDB refuse all writes, so it needs the space of a checkpoint. */
  readonly #hasSpace = async (): Promise<boolean> =>
    (this.#capacity.descriptorShortage() ?? (await this.#capacity.spaceShortage(0, this.files.store))) === undefined;

  #reclaim(liveBytes: number | undefined, deleted: readonly OrderedKey[]): void {
    const [{ store }, { state }, hasSpace] = [this.files, this.checkpoint, this.#hasSpace];
    const stateBytes = leaseBytes(state) + state.sessions.length;
    this.#reclaiming = true;
    store.reclaim?.({ liveBytes: (liveBytes ?? Infinity) + stateBytes, deleted, hasSpace });
  }

  /** Completes the deletions that the last checkpoint covers, and starts a checkpoint if one would cover more. */
  #settleDeletions(): void {
    let needsCheckpoint = false;
    for (const waiter of this.#deletions) {
      if (waiter.revision > this.checkpoint.state.compactRevision) {
        needsCheckpoint ||= waiter.revision <= this.compactRevision;
        continue;
      }
      this.#deletions.delete(waiter);
      // The wait covers all files that the checkpoint has freed, also those of a later compaction.
      this.past.endBefore(this.checkpoint.state.compactRevision);
      this.history.swept(() => waiter.done(undefined));
    }
    if (needsCheckpoint && this.postponed === undefined) this.startCheckpoint();
  }

  #endDeletions(error: Error | undefined): void {
    for (const { done } of this.#deletions) done(error);
    this.#deletions.clear();
  }

  async #logDurable(index: number): Promise<void> {
    const reached = this.durable.reached(index);
    if (this.durable.awaited) this.throttle.release();
    await reached;
    this.throttle.engage();
  }

  async #write({ state, previous, frozen, liveBytes, deleted }: Frozen): Promise<void> {
    const { defer, limits } = this.#ports;
    this.throttle.engage();
    if (this.#early.running !== undefined) await this.#early.running;
    if (this.broken) return;
    const written = await writeCheckpoint({
      store: this.files.store,
      frozen,
      state,
      previous,
      pages: this.checkpoint.pages,
      changes: this.recent.between(Math.max(previous, this.#early.revision), state.revision),
      history: this.history,
      limits,
      counters: this.#counters,
      defer,
      logDurable: (index) => this.#logDurable(index),
      capacity: this.#capacity,
      images: this.#images,
      overwriting: () => this.#releaseCheckpointImage(),
      slices: () => slicesPerStep(this.layers.memtables.active, this.backlog.entries, limits),
      cancelled: () => this.#closed,
    });
    if (written === undefined || this.#closed) return;
    this.checkpoint = written;
    this.backlog.checkpointed(written.state);
    this.#counters.checkpoints++;
    this.layers.dropFrozen(this.#nextCheckpointImage());
    this.recent.trim(state.revision, limits.recentBytes);
    this.history.publish(written.history);
    this.past.checkpointed();
    this.#early.resume();
    this.compactedBytes = this.history.compactedBytes(this.compactRevision);
    this.views.retired(frozen);
    this.#host.checkpointed(written.state);
    const { store } = this.files;
    const journalBytes = Math.max(journalBytesMin, limits.checkpointBytesMax * journalShare);
    if (this.#canPauseApply && store.trimJournals) await store.trimJournals(journalBytes, this.#hasSpace);
    this.#reclaim(liveBytes, deleted);
  }

  /** Held once for the layers, and once for exports that begin before the next checkpoint writes its first batch. */
  #nextCheckpointImage(): DiskImage {
    this.checkpointImage = this.#images.next();
    this.checkpointImage.hold();
    return this.checkpointImage;
  }

  #releaseCheckpointImage(): void {
    this.checkpointImage?.release();
    this.checkpointImage = undefined;
  }
}
