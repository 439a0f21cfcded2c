import { CoterieError, invariant } from '@coterie/errors';
import { type BackgroundFiles, storageError } from '@coterie/wal';
import { ApplyBrake } from './checkpoint/apply-throttle.js';
import { Backlog } from './checkpoint/backlog.js';
import { hasteFor, writeCheckpoint } from './checkpoint/write-checkpoint.js';
import type { CheckpointRecord } from './checkpoint/checkpoint-record.js';
import { ChangeReads, type ChangesRead } from './read/change-reads.js';
import { completion, type Defer } from './completion.js';
import { Deletions } from './checkpoint/deletion-waiters.js';
import { DiskRoom } from './checkpoint/disk-capacity.js';
import { DurableLog } from './checkpoint/durable-index.js';
import { History } from './history/history.js';
import type { DiskImage } from './images/disk-image.js';
import { DiskImages } from './images/disk-images.js';
import { Layers } from './memory/layers.js';
import type { FileWalk, OrderedStore, OrderedStores } from './ordered/ordered-store.js';
import { PointReads } from './read/point-reads.js';
import { Prefetch } from './read/prefetch.js';
import { RecentChanges } from './memory/recent-changes.js';
import { RecordCache } from './memory/record-cache.js';
import type { StoreLimits } from './store-limits.js';
import type { StoreCounters } from './store-statistics.js';
import type { BinaryKey } from '@coterie/kv/commands';
import type { FrozenState, KeyEvent, KeyRecord, RevisionEvents, StoreState } from './types.js';
import { ValueSlabs } from './memory/value-slabs.js';
import { Views } from './read/views.js';

/**
 * What a body stands on: one directory `store-<n>`, its open ordered store and the checkpoint found or received there.
 */
export interface BodyFiles {
  readonly directory: string;
  readonly store: OrderedStore;
  readonly checkpoint: CheckpointRecord;
}

/** What a checkpoint is to hold. */
interface Frozen {
  readonly state: FrozenState;
  readonly previous: number;
  readonly frozen: ReturnType<Layers['freeze']>;
}

/** A checkpoint that was given up, since the disk is full, and will be written again as it was. */
interface HeldCheckpoint extends Frozen {
  readonly reason: CoterieError;
}

/** What a quiet store keeps of `recentBytes`: whoever watches has seen the rest, and files have it too. */
const quietRecentShare = 1 / 4;

/** As a multiple of `checkpointBytes`: above the mark of an overloaded store, so that what a leader took is applied. */
const heldFrom = 3;

export interface BodyHost {
  readonly ordered: OrderedStores;
  readonly counters: StoreCounters;
  freeze(): FrozenState;
  checkpointed(state: StoreState): void;
  failed(error: Error): void;
}

/**
 * Everything that belongs to one stored state: disk, history, memory, caches. Installing a snapshot makes a new one, so
 * that nothing of the old state can be left in any of them.
 */
export class StoreBody {
  readonly directory: string;
  readonly layers: Layers;
  readonly prefetch: Prefetch;
  readonly recent: RecentChanges;
  readonly history: History;
  readonly durable = new DurableLog();
  readonly views: Views;
  readonly reads: PointReads;
  #compactRevision: number;
  /** Bytes of files that the next checkpoint lets go of. */
  #compactedBytes = 0;
  readonly #deletions = new Deletions();
  #checkpoint: CheckpointRecord;
  readonly #store: OrderedStore;
  readonly #host: BodyHost;
  readonly #limits: StoreLimits;
  readonly #defer: Defer;
  readonly #slabs = new ValueSlabs();
  readonly #backlog: Backlog;
  readonly #brake: ApplyBrake;
  readonly #changeReads: ChangeReads;
  #held: HeldCheckpoint | undefined;
  readonly #background: BackgroundFiles;
  #running: Promise<void> | undefined;
  readonly #images: DiskImages;
  #checkpointImage: DiskImage | undefined;
  #broken = false;
  #closed = false;

  constructor(files: BodyFiles, background: BackgroundFiles, limits: StoreLimits, defer: Defer, host: BodyHost) {
    const { directory, store, checkpoint } = files;
    this.directory = directory;
    this.#store = store;
    this.#background = background;
    this.#host = host;
    this.#limits = limits;
    this.#backlog = new Backlog(limits);
    this.#brake = new ApplyBrake(heldFrom * limits.checkpointBytes);
    this.#defer = defer;
    this.#checkpoint = checkpoint;
    this.#compactRevision = checkpoint.state.compactRevision;
    this.#images = new DiskImages({
      ...{ directory, store, ordered: host.ordered, counters: host.counters },
      // The reader gets the error too. But a member with a damaged state must not go on, and least of all lead: it
      // could neither serve that record nor send its state to another member.
      damaged: (error) => this.#fail(error),
    });
    this.layers = new Layers(this.#nextCheckpointImage(), new RecordCache(limits.cacheBytes), checkpoint.state.keys);
    this.prefetch = new Prefetch(this.layers, limits, (error) => this.#fail(error));
    this.reads = new PointReads(limits.pendingReads, defer, (image, key, record) => {
      this.layers.admit(image, key, record);
    });
    this.recent = new RecentChanges(checkpoint.state.revision, limits);
    this.history = new History(background, directory, checkpoint.history, limits, (error) => this.#fail(error));
    this.#changeReads = new ChangeReads({
      ...{ recent: this.recent, history: this.history, compactRevision: () => this.#compactRevision },
      failed: (error) => this.#fail(error),
    });
    this.views = new Views(this.layers, this.reads, limits, defer);
  }

  /** The last durable checkpoint. */
  get checkpoint(): CheckpointRecord {
    return this.#checkpoint;
  }

  /** The image of {@link checkpoint}. Undefined from the first batch of the next checkpoint until that completes. */
  get checkpointImage(): DiskImage | undefined {
    return this.#checkpointImage;
  }

  /** Resolves when the checkpoint in progress has ended in any way; undefined if there is none. */
  get running(): Promise<void> | undefined {
    return this.#running;
  }

  get revision(): number {
    return this.recent.lastRevision;
  }

  get compactRevision(): number {
    return this.#compactRevision;
  }

  /** Logical, and at once: files go with the next checkpoint. */
  compact(revision: number): void {
    if (revision <= this.#compactRevision) return;
    this.#compactRevision = revision;
    this.recent.goOnBehind(revision);
    this.#compactedBytes = this.history.compactedBytes(revision);
  }

  /** @see Store.deleteCompacted */
  deleteCompacted(revision: number): Promise<void> {
    return completion<undefined>((done) => {
      if (this.#closed || this.#broken) {
        done(new CoterieError('ERR_CLOSED', { message: 'the store is closed' }), undefined);
        return;
      }
      this.#deletions.add(revision, done);
      this.#delete();
    }).then(() => undefined);
  }

  get overloaded(): boolean {
    const { active, frozen } = this.layers.overlay;
    const bytesMax = 2 * this.#limits.checkpointBytes;
    if (frozen === undefined) return this.#broken;
    return this.#broken || active.bytes + frozen.bytes >= bytesMax || this.#backlog.bytes >= bytesMax;
  }

  /** @see Store.diskWait */
  get diskWait(): number | undefined {
    if (this.prefetch.loading) return this.prefetch.steps;
    // A checkpoint that found the disk full waits for room, not for the disk: it is tried again later.
    if (!this.overloaded || this.#running === undefined) return undefined;
    const { checkpoints, diskWrites } = this.#host.counters;
    return checkpoints + diskWrites + this.history.steps;
  }

  /** @see Store.hasRoom */
  hasRoom(ready: () => void): boolean {
    const { active, frozen } = this.layers.overlay;
    return this.#brake.lets(active.bytes + (frozen?.bytes ?? 0), ready);
  }

  lookup(key: BinaryKey): KeyRecord | undefined {
    const known = this.layers.peek(key);
    if (known !== 'on-disk') return known;
    const record = this.layers.image.getSync(key);
    this.layers.cache.put(key, record);
    return record;
  }

  commit(change: RevisionEvents): void {
    this.layers.overlay.active.bytes += this.recent.push(change);
    for (const event of change.events) {
      this.#own(event);
      this.layers.put(event, change.revision);
    }
  }

  entryApplied(bytes: number): void {
    this.#backlog.applied(bytes);
    // Files that nobody needs are bounded too, where little is written.
    const due = this.#backlog.holds(this.layers.overlay.active) || this.#compactedBytes >= this.#limits.checkpointBytes;
    if (due) this.checkpointSoon();
  }

  /** @see Store.look */
  look(): void {
    const { sessions, leases, revision } = this.#checkpoint.state;
    const found = this.#backlog.look(this.layers.overlay.active, sessions.length + leases.length, this.layers.keys);
    this.recent.look();
    this.layers.cache.look();
    if (found === 'due') this.checkpointSoon();
    if (found !== 'quiet' || this.#running !== undefined) return;
    this.recent.trim(revision, this.#limits.recentBytes * quietRecentShare);
    this.recent.release();
  }

  /** @see Store.checkpointSoon */
  checkpointSoon(): void {
    if (this.#idle && this.#held === undefined) this.#begin();
  }

  /** @see Store.noSpace */
  get noSpace(): CoterieError | undefined {
    return this.#held?.reason;
  }

  /** @see Store.retryCheckpoint */
  retryCheckpoint(): void {
    if (this.#idle && this.#held !== undefined) this.#begin();
  }

  get #idle(): boolean {
    return this.#running === undefined && !this.#closed && !this.#broken;
  }

  /** Waits for the checkpoint under way, then for one more where entries came after it. */
  async checkpointNow(): Promise<void> {
    await this.#running;
    // One that was held up has entries behind it.
    for (let more = this.#held === undefined ? 1 : 2; more > 0; more--) {
      if (this.#idle && (this.#backlog.entries > 0 || this.#held !== undefined)) this.#begin();
      await this.#running;
      if (this.#held !== undefined) return;
    }
  }

  /** @see Store.checkpointIfWorth */
  async checkpointIfWorth(): Promise<void> {
    if (this.#running !== undefined || this.#backlog.isWorth(this.layers.overlay.active)) await this.checkpointNow();
  }

  /** @see Store.unload */
  async unload(): Promise<void> {
    await this.checkpointNow();
    this.layers.cache.clear();
    this.recent.trim(this.#checkpoint.state.revision, 0);
    this.recent.release();
  }

  /** @see ChangeReads.read */
  changes(from: number, maxBytes: number, done: ChangesRead): void {
    this.#changeReads.read(from, maxBytes, done);
  }

  /** @see Store.files */
  files(): FileWalk | undefined {
    return this.#store.files?.();
  }

  /** Ends everything and closes the files. Idempotent; never rejects for what was under way. */
  async close(): Promise<void> {
    if (this.#closed) return;
    this.#closed = true;
    this.durable.abandon();
    this.#deletions.end(new CoterieError('ERR_CLOSED', { message: 'the store is closed' }));
    this.views.endAll(new CoterieError('ERR_CLOSED', { message: 'the store is closed' }));
    await this.#running;
    await this.#closeFiles();
  }

  /** As `close`, but reads that are under way may go on: it waits until the last view and read is done. */
  async retire(): Promise<void> {
    if (this.#closed) return;
    this.#closed = true;
    this.durable.abandon();
    // A snapshot takes the place of this state, and its files go with it.
    this.#deletions.end(undefined);
    await this.#running;
    this.layers.image.release();
    this.#releaseCheckpointImage();
    await this.#images.drained();
    await this.#closeFiles();
  }

  /** The one is closed however the other fails: a store that stays open keeps its directory locked. */
  async #closeFiles(): Promise<void> {
    try {
      await this.#images.close();
      await this.history.close();
    } finally {
      await completion<undefined>((done) => this.#store.close(done));
    }
  }

  /**
   * The value of a new version may be a small part of a received frame, and would keep all of it in memory: it is
   * replaced by a copy.
   */
  #own(event: KeyEvent): void {
    if (event.after === undefined) return;
    const record = event.after as { value: Uint8Array };
    record.value = this.#slabs.keep(record.value);
  }

  #begin(): void {
    const begun = this.#held ?? this.#freeze();
    this.#running = this.#write(begun)
      .then(() => {
        this.#held = undefined;
      })
      .catch((error: unknown) => {
        if (!(error instanceof CoterieError) || error.code !== 'ERR_NO_SPACE') this.#fail(error as Error);
        else this.#held = { ...begun, reason: error };
      })
      .finally(() => {
        this.#running = undefined;
        this.#brake.release();
        this.#delete();
      });
  }

  #freeze(): Frozen {
    const state = this.#host.freeze();
    const previous = this.#checkpoint.state.revision;
    invariant(state.revision === this.revision, 'a checkpoint holds every change', {
      state: state.revision,
      store: this.revision,
    });
    const frozen = this.layers.freeze(this.#images.next());
    this.#backlog.frozen();
    return { state, previous, frozen };
  }

  /** Settles what waits for files to go, as far as the last checkpoint lets go of them; begins one for the others. */
  #delete(): void {
    if (this.#closed || this.#broken) return;
    for (const done of this.#deletions.take(this.#checkpoint.state.compactRevision)) {
      this.history.swept(() => done(undefined, undefined));
    }
    if (this.#deletions.waitsFor(this.#compactRevision)) this.checkpointSoon();
  }

  async #logDurable(index: number): Promise<void> {
    const reached = this.durable.reached(index);
    if (this.durable.awaited) this.#brake.release();
    await reached;
    this.#brake.writing();
  }

  async #write({ state, previous, frozen }: Frozen): Promise<void> {
    this.#brake.writing();
    const written = await writeCheckpoint({
      store: this.#store,
      frozen,
      state,
      previous,
      changes: this.recent.between(previous, state.revision),
      history: this.history,
      limits: this.#limits,
      counters: this.#host.counters,
      defer: this.#defer,
      logDurable: (index) => this.#logDurable(index),
      room: new DiskRoom(this.#background, this.directory),
      images: this.#images,
      overwriting: () => this.#releaseCheckpointImage(),
      haste: () => hasteFor(this.layers.overlay.active, this.#backlog.entries, this.#limits),
      cancelled: () => this.#closed,
    });
    if (written === undefined || this.#closed) return;
    this.#checkpoint = written;
    this.#host.counters.checkpoints++;
    this.layers.thaw(this.#nextCheckpointImage());
    this.recent.trim(state.revision, this.#limits.recentBytes);
    this.history.publish(written.history);
    this.#compactedBytes = this.history.compactedBytes(this.#compactRevision);
    this.views.retired(frozen);
    this.#host.checkpointed(written.state);
  }

  /** Held once for the layers, and once for exports that begin before the next checkpoint writes its first batch. */
  #nextCheckpointImage(): DiskImage {
    this.#checkpointImage = this.#images.next();
    this.#checkpointImage.hold();
    return this.#checkpointImage;
  }

  #releaseCheckpointImage(): void {
    this.#checkpointImage?.release();
    this.#checkpointImage = undefined;
  }

  #fail(error: Error): void {
    if (this.#closed || this.#broken) return;
    this.#broken = true;
    this.#deletions.end(error);
    this.#host.failed(storageError('the store failed', error));
  }
}
