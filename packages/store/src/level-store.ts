import { invariant, type CoterieError } from '@coterie/errors';
import type { BinaryKey, KeyRange } from '@coterie/kv/commands';
import type { SnapshotMeta, SnapshotSink } from '@coterie/raft';
import { isOutOfDescriptors, storageError } from '@coterie/wal';
import { completion } from './completion.js';
import type { MemoryUse } from './memory-budget.js';
import type { FileWalk } from './ordered/ordered-store.js';
import { readChanges, type ChangesRead } from './read/change-reads.js';
import { contentHash, type ContentHash } from './read/content-hash.js';
import { leaseBytes } from './pages/paged-state.js';
import { SnapshotExports } from './snapshot/exports.js';
import { largeValueBytes } from './read/prefetch.js';
import { SnapshotImport } from './snapshot/snapshot-import.js';
import type { StoreDirectory } from './store-directory.js';
import { closedError } from './store-errors.js';
import { StoreInstance, type InstanceFiles, type StorePorts } from './store-instance.js';
import type { StoreCounters } from './store-statistics.js';
import type { Store, StoreHost } from './store.js';
import { DescriptorWait } from './system-descriptor-wait.js';
import type {
  KeyedRecord,
  KeyRecord,
  PageSize,
  RevisionEvents,
  StoreState,
  StoreView,
  VersionPage,
  Wanted,
} from './types.js';

/** The share of `recentBytes` that an idle store keeps. Watches have seen the rest, and the history files have it. */
const idleRecentShare = 1 / 4;

/** Implements {@link Store} on the parts of the current {@link StoreInstance}, and replaces that by a snapshot. */
export class LevelStore implements Store {
  readonly statistics: StoreCounters = { checkpoints: 0, diskReads: 0, diskWrites: 0 };
  readonly #directory: StoreDirectory;
  readonly #ports: StorePorts;
  readonly #exports: SnapshotExports;
  /** Replaced instances that still have readers, each with the promise of its removal. */
  readonly #retiring = new Map<StoreInstance, Promise<void>>();
  readonly #descriptors = new DescriptorWait();
  /** Resolves when `CURRENT` names the current directory, if that had to wait for a descriptor. */
  #named: Promise<void> | undefined;
  #current: StoreInstance;
  /** The `n` of the current directory `store-<n>`. */
  #number: number;
  #lastNumber: number;
  #host: StoreHost | undefined;
  #receiving: { readonly number: number; readonly sink: SnapshotImport } | undefined;
  #receives: Promise<void> = Promise.resolve();
  #fault: Error | undefined;
  #closing: Promise<void> | undefined;

  constructor(directory: StoreDirectory, number: number, files: InstanceFiles, ports: StorePorts) {
    this.#directory = directory;
    this.#ports = ports;
    this.#number = number;
    this.#lastNumber = directory.numbers().at(-1) ?? number;
    this.#current = this.#newInstance(files);
    this.#exports = new SnapshotExports(ports.background, (index, count) => directory.exportPath(index, count));
  }

  recovered(): StoreState {
    return this.#current.checkpoint.state;
  }

  attach(host: StoreHost): void {
    this.#host = host;
    if (this.#fault !== undefined) host.failed(this.#fault);
  }

  // ------------------------------------------------------------------------------------------------------------- apply

  prefetch(wanted: Wanted, ready: () => void): boolean {
    return this.#current.prefetch.prefetch(wanted, ready);
  }

  hasRoom(ready: () => void): boolean {
    return this.#current.hasRoom(ready);
  }

  lookup(key: BinaryKey): KeyRecord | undefined {
    const { layers } = this.#current;
    const known = layers.peek(key);
    if (known !== 'on-disk') return known;
    const record = layers.image.getSync(key);
    if ((record?.value.length ?? 0) < largeValueBytes) layers.cache.put(key, record);
    return record;
  }

  scan(range: KeyRange, limit: number, stopBytes?: number): readonly KeyedRecord[] | undefined {
    return this.#current.prefetch.scan(range, limit, stopBytes);
  }

  commit(change: RevisionEvents): void {
    const { layers, recent, slabs } = this.#current;
    layers.memtables.active.addHistory(recent.push(change));
    for (const event of change.events) {
      // A value may be a small part of a received frame, and would keep the whole frame in memory. So it is copied.
      if (event.after !== undefined) (event.after as { value: Uint8Array }).value = slabs.keep(event.after.value);
      layers.put(event, change.revision);
    }
  }

  entryApplied(_index: number, bytes: number): void {
    if (this.#host?.dryRun === true) return;
    const { backlog, layers, compactedBytes } = this.#current;
    backlog.applied(bytes);
    // The second condition bounds compacted history files in a store with few writes.
    const due = backlog.reaches(layers.memtables.active) || compactedBytes >= 2 * backlog.thresholdBytes;
    if (due) this.checkpointSoon();
    else this.#current.writeHistoryIfDue();
  }

  get overloaded(): boolean {
    const { broken, layers, backlog } = this.#current;
    if (broken || layers.memtables.frozen === undefined) return broken;
    return Math.max(layers.memtables.bytes, backlog.bytes) >= 2 * backlog.thresholdBytes;
  }

  memoryUse(): MemoryUse {
    const { layers, past, prefetch, files } = this.#current;
    return {
      cache: layers.cache.bytes,
      memtables: layers.memtables.bytes,
      ranges: layers.scanned.bytes,
      history: past.bytes,
      prefetch: prefetch.bytes,
      leveldb: files.store.memoryBytes?.() ?? 0,
    };
  }

  get diskWait(): number | undefined {
    const { prefetch, running, history, files } = this.#current;
    if (prefetch.loading || files.store.unavailable !== undefined)
      return prefetch.steps + (files.store.reopenSteps ?? 0);
    // A postponed checkpoint waits for free space, not for the disk.
    if (!this.overloaded || running === undefined) return undefined;
    return this.statistics.checkpoints + this.statistics.diskWrites + history.steps;
  }

  // ------------------------------------------------------------------------------------------------------- checkpoints

  look(): void {
    const { checkpoint, backlog, layers, recent, running } = this.#current;
    const { sessions, revision } = checkpoint.state;
    const activity = backlog.tick(layers.memtables.active, sessions.length + leaseBytes(checkpoint.state), layers.keys);
    recent.tick();
    this.#descriptors.tick();
    layers.cache.tick();
    this.#current.history.tick();
    this.#current.beginReclaiming();
    if (activity === 'due') this.checkpointSoon();
    if (activity !== 'idle' || running !== undefined) return;
    recent.trim(revision, this.#ports.limits.recentBytes * idleRecentShare);
    recent.release();
  }

  checkpointSoon(): void {
    if (this.#current.postponed === undefined) this.#current.startCheckpoint();
  }

  retryCheckpoint(): void {
    if (this.#current.postponed !== undefined) this.#current.startCheckpoint();
  }

  get noSpace(): CoterieError | undefined {
    return this.#current.postponed?.reason ?? this.#descriptors.reason;
  }

  get runningCheckpoint(): Promise<void> | undefined {
    return this.#current.running;
  }

  async checkpointNow(): Promise<void> {
    const instance = this.#current;
    await instance.running;
    // A postponed checkpoint lacks the entries that were applied since, so a second one follows it.
    for (let more = instance.postponed === undefined ? 1 : 2; more > 0; more--) {
      if (instance.backlog.entries > 0 || instance.postponed !== undefined) instance.startCheckpoint();
      await instance.running;
      if (instance.postponed !== undefined) return;
    }
  }

  async checkpointIfWorth(): Promise<void> {
    const { running, backlog, layers } = this.#current;
    if (running !== undefined || backlog.isWorth(layers.memtables.active)) await this.checkpointNow();
  }

  async unload(): Promise<void> {
    const instance = this.#current;
    await this.checkpointNow();
    instance.layers.cache.clear();
    instance.recent.trim(instance.checkpoint.state.revision, 0);
    instance.recent.release();
  }

  logDurable(index: number): void {
    this.#current.durable.advance(index);
  }

  // -------------------------------------------------------------------------------------------------------- compaction

  compact(revision: number): void {
    const instance = this.#current;
    if (revision <= instance.compactRevision) return;
    instance.compactRevision = revision;
    instance.recent.skipTo(revision);
    instance.compactedBytes = instance.history.compactedBytes(revision);
  }

  historyFrom(maxBytes: number): number {
    return Math.min(this.#current.history.compactionFor(maxBytes), this.#current.recent.lastRevision);
  }

  deleteCompacted(revision: number): Promise<void> {
    return completion((done) => this.#current.awaitDeletion(revision, done));
  }

  // ------------------------------------------------------------------------------------------------------------- reads

  peek(key: BinaryKey): KeyRecord | undefined | 'on-disk' {
    return this.#current.layers.peek(key);
  }

  async get(key: BinaryKey): Promise<KeyRecord | undefined> {
    const { layers, reads } = this.#current;
    const known = layers.peek(key);
    return known === 'on-disk' ? reads.read(layers.image, key) : known;
  }

  view(): StoreView {
    this.#checkOpen();
    return this.#current.views.open(this.#current.recent.lastRevision);
  }

  async viewAt(revision: number): Promise<StoreView> {
    this.#checkOpen();
    return this.#current.past.view(revision);
  }

  async versions(key: BinaryKey, through: number, size: PageSize): Promise<VersionPage> {
    this.#checkOpen();
    return this.#current.past.versions(key, through, size);
  }

  get recentFrom(): number {
    return this.#current.recent.firstRevision;
  }

  changes(from: number, maxBytes: number, done: ChangesRead): void {
    readChanges(this.#current, from, maxBytes, done);
  }

  files(): FileWalk | undefined {
    return this.#current.files.store.files?.();
  }

  contentHash(): Promise<ContentHash> {
    return contentHash(this.view(), Math.ceil(this.#ports.limits.sliceBytes / 4));
  }

  // --------------------------------------------------------------------------------------------------------- snapshots

  async openSnapshot(): ReturnType<Store['openSnapshot']> {
    // Between a checkpoint's batches, the disk holds neither the last checkpoint nor the next one.
    while (this.#current.checkpointImage === undefined && this.#current.running !== undefined) {
      await this.#current.running;
    }
    this.#checkOpen();
    const { checkpointImage: image, checkpoint, history } = this.#current;
    if (image === undefined) throw storageError('cannot export a snapshot', this.#fault);
    const { state } = checkpoint;
    const { limits, defer } = this.#ports;
    const source = await this.#exports.open({ state, image, history, sliceBytes: limits.sliceBytes, defer });
    return { state, meta: { index: state.appliedIndex, term: state.appliedTerm, size: source.size }, source };
  }

  receiveSnapshot(meta: SnapshotMeta): Promise<SnapshotSink> {
    // Serialized, because each call may abort the import that the previous one began.
    const receiving = this.#receives.then(() => this.#receive(meta));
    // Without the sink, which holds the snapshot's leases and sessions.
    this.#receives = receiving.then(
      () => undefined,
      () => undefined,
    );
    return receiving;
  }

  async #receive(meta: SnapshotMeta): Promise<SnapshotSink> {
    // Until then, a start takes the newest complete directory, which must be the installed one.
    if (this.#named !== undefined) await this.#named;
    this.#checkOpen();
    const before = this.#receiving;
    if (before !== undefined) {
      const { sink } = before;
      const same = sink.meta.index === meta.index && sink.meta.term === meta.term && sink.meta.size === meta.size;
      if (same && sink.usable && sink.checkpoint === undefined) return sink;
      this.#receiving = undefined;
      await sink.end();
    }
    const { retry } = this.#descriptors;
    const number = ++this.#lastNumber;
    const directory = this.#directory.storePath(number);
    try {
      await retry(async () => this.#directory.fs.mkdir(directory));
    } catch (error) {
      throw storageError('cannot make a store for the snapshot', error);
    }
    const { ordered, limits } = this.#ports;
    const store = await retry(() =>
      ordered.open(this.#directory.orderedPath(number), limits?.writeBufferBytes, undefined, limits?.tableCopyBytes),
    );
    const remove = (): Promise<void> => retry(() => this.#directory.remove(number, ordered));
    const sink = new SnapshotImport(meta, { ...this.#ports, directory, store, remove, host: this.#host });
    this.#receiving = { number, sink };
    return sink;
  }

  installSnapshot(meta: SnapshotMeta): void {
    const { number, sink } = this.#receiving ?? {};
    const checkpoint = sink?.checkpoint;
    invariant(number !== undefined && sink !== undefined && checkpoint !== undefined, 'the snapshot is committed', {
      meta,
    });
    invariant(sink.meta.index === meta.index && sink.meta.term === meta.term, 'it is the snapshot that was received', {
      meta,
      received: sink.meta,
    });
    try {
      this.#directory.makeCurrent(number);
    } catch (error) {
      if (!isOutOfDescriptors(error)) throw storageError('cannot make the received snapshot current', error);
      // The log has the snapshot's mark, so a start finds this directory anyway, as it does after a crash here.
      this.#named = this.#descriptors.retry(async () => this.#directory.makeCurrent(number));
    }
    this.#receiving = undefined;
    const [old, oldNumber] = [this.#current, this.#number];
    this.#number = number;
    this.#current = this.#newInstance({ directory: sink.target.directory, store: sink.target.store, checkpoint });
    const steps = [old.retire(), this.#named ?? Promise.resolve()];
    // Closing waits for both, even if one fails.
    const removed = Promise.allSettled(steps)
      .then(() => Promise.all(steps))
      .then(() => this.#descriptors.retry(() => this.#directory.remove(oldNumber, this.#ports.ordered)))
      .catch((error: unknown) => this.#failed(storageError('cannot replace the former store', error)))
      .finally(() => this.#retiring.delete(old));
    this.#retiring.set(old, removed);
  }

  // --------------------------------------------------------------------------------------------------------- lifecycle

  close(): Promise<void> {
    return (this.#closing ??= this.#close());
  }

  async #close(): Promise<void> {
    this.#descriptors.close();
    for (const instance of this.#retiring.keys()) instance.views.endAll(closedError());
    await this.#receives;
    await Promise.all([
      this.#exports.close(),
      this.#current.close(),
      ...this.#retiring.values(),
      this.#receiving?.sink.end(),
    ]);
  }

  #newInstance(files: InstanceFiles): StoreInstance {
    const host: StoreHost = {
      freeze: () => {
        invariant(this.#host !== undefined, 'a store is attached before it is written to');
        return this.#host.freeze();
      },
      liveBytes: () => this.#host?.liveBytes?.(),
      checkpointed: (state) => this.#host?.checkpointed(state),
      failed: (error) => this.#failed(error),
    };
    const instance = new StoreInstance(files, this.#ports, host, this.statistics);
    instance.history.retry = this.#descriptors.retry;
    files.store.retryWith?.(this.#descriptors.retry);
    return instance;
  }

  #failed(error: Error): void {
    if (this.#fault !== undefined || this.#closing !== undefined) return;
    this.#fault = error;
    this.#host?.failed(error);
  }

  #checkOpen(): void {
    if (this.#closing !== undefined) throw closedError();
  }
}
