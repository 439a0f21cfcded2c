import { CoterieError, invariant } from '@coterie/errors';
import type {
  ClusterState,
  CommittedEntry,
  SnapshotMeta,
  SnapshotSink,
  SnapshotSource,
  SnapshotStore,
  StateMachine,
  StateMachineHost,
} from '@coterie/raft';
import { backupStream, type BackupChunk, type BackupOrigin } from './backup/write-backup.js';
import {
  type BinaryKey,
  featureLevels,
  type RawEntry,
  type RawRange,
  replicatedLimits,
  resolveLimits,
  type SettingRequest,
  supportedLevel,
  type WriteRequest,
  type WriteResult,
} from '@coterie/kv/commands';
import type { CallControl, EngineStream, IterateRequest, RawLease, WatchRequest } from '@coterie/kv';
import type { MvccStateMachineOptions } from './machine-options.js';
import { LeaseReads } from './read/lease-reads.js';
import { attachedKeys } from './apply/lease/lease-record.js';
import type { DueLease } from './apply/lease/lease-table.js';
import { Scrub, type ScrubStep } from './integrity/scrub.js';
import { refusingQuota } from './apply/quota/refusing-quota.js';
import type { Exceeded, QuotaUse } from './apply/quota/quotas.js';
import { reconstructResult } from './read/reconstruct-result.js';
import { type LocalRange, Reads } from './read/reads.js';
import { RevisionWaiters } from './read/revision-waiters.js';
import type { SessionListener, SessionLookup, SessionReplica } from '@coterie/session';
import { decodeCluster, encodeCluster } from './apply/state/cluster-codec.js';
import { applyEntry } from './apply/state/entry-apply.js';
import { commandBytes, EntryCommands } from './apply/state/entry-commands.js';
import { EntryPrefetch } from './apply/state/entry-prefetch.js';
import { ReplicatedState } from './apply/state/replicated-state.js';
import type { StateHash } from './apply/state/hash-chain.js';
import type { Store, StoreStatistics } from '@coterie/store';
import { WatchHub } from './apply/watch/watch-hub.js';
import type { ProgressWatch } from './watch/watch.js';

/**
 * The multi-version store as a replicated state machine. It applies committed entries and serves this replica's reads.
 *
 * `apply` depends only on the state and the entry. If it throws, an invariant is broken and the driver stops the peer.
 *
 * @example
 * ```ts
 * import { MvccStateMachine, type MvccStateMachineOptions } from '@coterie/mvcc';
 * import type { CommittedEntry } from '@coterie/raft';
 *
 * export async function applyOne(options: MvccStateMachineOptions, entry: CommittedEntry): Promise<number> {
 *   const machine = new MvccStateMachine(options);
 *   await new Promise<void>((ready) => {
 *     if (machine.prepare(entry, ready)) ready();
 *   });
 *   machine.apply(entry);
 *   return machine.revision;
 * }
 * ```
 */
export class MvccStateMachine implements Required<StateMachine>, SnapshotStore, SessionReplica {
  /** What all entries have read since the start, as bytes of log that take as long to replay. Not replicated. */
  replayBytes = 0;
  readonly #store: Store;
  readonly #commands: EntryCommands;
  readonly #loading: EntryPrefetch;
  readonly #state: ReplicatedState;
  readonly #reads: Reads;
  readonly #hub: WatchHub;
  readonly #waiters: RevisionWaiters;
  readonly #leaseReads: LeaseReads;
  readonly #scrub: Scrub;
  readonly #defer: (run: () => void) => void;
  #host: StateMachineHost | undefined;
  #damage: CoterieError | undefined;
  readonly #listeners: SessionListener[] = [];
  #closed: Promise<void> | undefined;

  constructor(options: MvccStateMachineOptions) {
    const { store, clock, scheduler } = options;
    const limits = resolveLimits(options.limits);
    this.#store = store;
    this.#defer = (run) => scheduler.defer(run);
    this.#state = new ReplicatedState(store, supportedLevel(options.featureLevel), options.hashEvery);
    this.#commands = new EntryCommands((lease) => attachedKeys(this.#state.leases.find(lease)));
    this.#loading = new EntryPrefetch(store, this.#commands, this.#state);
    this.#reads = new Reads(store, this.#state, limits, scheduler);
    this.#waiters = new RevisionWaiters(clock, limits.revisionWaiters);
    this.#leaseReads = new LeaseReads(this.#state, clock, () => this.#host?.logTimeMs?.() ?? 0);
    this.#scrub = new Scrub({
      store,
      content: () => this.#state.content,
      revision: () => this.#state.revision,
      compactRevision: () => this.#state.compactRevision,
    });
    const { revision, compactRevision } = this.#state;
    this.#hub = new WatchHub({ store, scheduler, limits, revision, compactRevision });
  }

  // ----------------------------------------------------------------------------------------------------- state machine

  applied(): { readonly index: number; readonly term: number } {
    return { index: this.#state.appliedIndex, term: this.#state.appliedTerm };
  }

  cluster(): ClusterState | undefined {
    return decodeCluster(this.#state.cluster);
  }

  logTimeMs(): number {
    return this.#state.logTimeMs;
  }

  attach(host: StateMachineHost): void {
    this.#host = host;
    this.#store.attach({
      freeze: () => this.#state.freezeSliced(),
      checkpointed: ({ appliedIndex: index, appliedTerm: term }) => host.checkpointed({ index, term }),
      failed: (error) => this.#fail(host, error),
    });
  }

  #fail(host: StateMachineHost, error: Error): void {
    if (error instanceof CoterieError && error.code === 'ERR_CORRUPT') this.#damage ??= error;
    host.failed(error);
  }

  foresee(entry: CommittedEntry): void {
    this.#loading.foresee(entry);
  }

  prepare(entry: CommittedEntry, ready: () => void): boolean {
    return this.#loading.prepare(entry, ready);
  }

  diskWait(): number | undefined {
    return this.#store.diskWait;
  }

  apply(entry: CommittedEntry): void {
    const effects = applyEntry(this.#state, entry, this.#commands.take(entry));
    for (const change of effects.changes) this.#scrub.applied(change);
    this.#store.entryApplied(entry.index, commandBytes(entry) + effects.replayBytes);
    this.replayBytes += effects.replayBytes;
    this.#leaseReads.applied();
    // Only now, when the entry is applied as a whole, does anybody hear of it: none of them can see half an entry.
    this.#hub.applied(effects);
    if (effects.changes.length > 0 || effects.raised) this.#waiters.reached(this.#state.revision);
    for (const listener of this.#listeners) for (const tell of effects.sessionEvents) tell(listener);
  }

  applyCluster(at: { readonly index: number; readonly term: number }, cluster: ClusterState): void {
    this.#state.applyCluster(at, encodeCluster(cluster));
    this.#store.entryApplied(at.index, 0);
  }

  logDurable(index: number): void {
    this.#store.logDurable(index);
  }

  /** Brings everything applied so far to disk, so that the next start replays nothing. */
  checkpointNow(): Promise<void> {
    return this.#store.checkpointNow();
  }

  /** @see ReplicatedState.beginHistory */
  beginHistory(generationGap: number, jump = 0): void {
    this.#state.beginHistory(generationGap, jump);
  }

  /** @see Store.checkpointIfWorth */
  async checkpointIfWorth(): Promise<void> {
    await this.#store.checkpointIfWorth?.();
  }

  /** @see Store.look */
  look(): void {
    this.#store.look?.();
    this.#hub.tick();
  }

  /** @see Store.unload */
  unload(): Promise<void> {
    return this.#store.unload();
  }

  /**
   * The bytes of a backup of this very moment.
   * @throws CoterieError ERR_CLOSED, ERR_OVERLOADED; what a view and the disk can say comes from the stream
   */
  backup(origin: BackupOrigin): EngineStream<BackupChunk> {
    // Taken between two applies, so state and keys are of one entry.
    const view = this.#store.view();
    return backupStream({ origin, state: this.#state.freezeSliced(), view, defer: this.#defer });
  }

  async openSnapshot(): Promise<{ readonly meta: SnapshotMeta; readonly source: SnapshotSource }> {
    const { state, meta, source } = await this.#store.openSnapshot();
    const cluster = decodeCluster(state.cluster);
    if (cluster === undefined) {
      await source.close();
      throw new CoterieError('ERR_STORAGE', { message: 'the checkpoint holds no cluster yet: nothing to send' });
    }
    return { meta: { ...meta, conf: cluster.conf }, source };
  }

  receiveSnapshot(meta: SnapshotMeta): Promise<SnapshotSink> {
    return this.#store.receiveSnapshot(meta);
  }

  installSnapshot(meta: SnapshotMeta): void {
    const before = this.#state.appliedIndex;
    this.#store.installSnapshot(meta);
    this.#commands.clear();
    this.#state.recover();
    this.#scrub.restart();
    invariant(this.#state.appliedIndex === meta.index && meta.index >= before, 'a snapshot never goes back', {
      before,
      snapshot: meta.index,
      state: this.#state.appliedIndex,
    });
    this.#hub.rebind(this.#state.revision, this.#state.compactRevision);
    this.#waiters.reached(this.#state.revision);
    for (const listener of this.#listeners) listener.rebound();
  }

  /** Ends watches and iterators normally and waiters with ERR_CLOSED, then closes the store. */
  close(): Promise<void> {
    return (this.#closed ??= this.#close());
  }

  async #close(): Promise<void> {
    await new Promise<void>((done) => this.#hub.close(done));
    this.#reads.close();
    this.#waiters.close();
    await this.#scrub.close();
    await this.#store.close();
  }

  // ---------------------------------------------------------------------------------------------------------- sessions

  get sessions(): SessionLookup & { readonly size: number } {
    return this.#state.sessions;
  }

  listen(listener: SessionListener): void {
    this.#listeners.push(listener);
  }

  /** @throws CoterieError ERR_RESULT_GONE with outcome 'applied' */
  recall(request: WriteRequest, kept: WriteResult): Promise<WriteResult> {
    return reconstructResult(this.#store, this.#state, request, kept);
  }

  /** Sessions that a leader may end at this log time, by `encodeEndSession(id)` for each; at most 1,024 a call. */
  expiredSessions(logTimeMs: number): readonly number[] {
    return this.#state.sessions.expired(logTimeMs, 1_024);
  }

  // ------------------------------------------------------------------------------------------------------------ leases

  /** Up to `max` expired leases, for a leader to propose their end. None is returned again within a second. */
  takeDueLeases(logTimeMs: number, max: number = replicatedLimits.expiriesPerEntry): readonly DueLease[] {
    return this.#state.leases.takeDue(logTimeMs, max, replicatedLimits.leaseDeletesPerEntry);
  }

  /** About when a lease will end next, in log time; `Infinity` without any. */
  get nextLeaseEndMs(): number {
    return this.#state.leases.nextEndMs;
  }

  /** A lease with its keys in order, as this replica has it. */
  lease(id: number): (RawLease & { readonly keys: readonly BinaryKey[] }) | undefined {
    return this.#leaseReads.get(id);
  }

  /** All leases of this replica, in the order of granting. */
  leases(): EngineStream<RawLease> {
    return this.#leaseReads.list();
  }

  // ------------------------------------------------------------------------------------------------------------- state

  /** The newest revision that was there at this log time, as far as is known; 0 where none is. */
  revisionAt(logTimeMs: number): number {
    return this.#state.revisionAt(logTimeMs);
  }

  get revision(): number {
    return this.#state.revision;
  }

  get compactRevision(): number {
    return this.#state.compactRevision;
  }

  /** Where to compact to so that this member's files of history take at most so many bytes; 0 when they do. */
  historyFrom(maxBytes: number): number {
    return this.#store.historyFrom(maxBytes);
  }

  /**
   * Resolves when the files that hold nothing but changes below a compacted revision are gone from this member's disk.
   * @throws CoterieError ERR_CLOSED, ERR_STORAGE
   */
  deleteCompacted(revision: number): Promise<void> {
    return this.#store.deleteCompacted(revision);
  }

  /** The level of features in force in the cluster, as of the last applied entry. */
  get featureLevel(): number {
    return this.#state.featureLevel;
  }

  /** Bytes of all live keys, values and their metadata, as of the last applied entry. */
  get liveBytes(): number {
    return this.#state.quotas.liveBytes;
  }

  /** The store's own quota first, then those of prefixes. */
  quotas(): readonly QuotaUse[] {
    return this.#state.quotas.list();
  }

  /** Commands that go on with the counts of new quotas, for a leader to propose; one for each quota being counted. */
  quotaCounts(): readonly SettingRequest[] {
    return this.#state.quotas.uncounted().map(({ prefix, range }) => ({ kind: 'countQuota', prefix, range }));
  }

  /** The quota that would refuse this write on the state of this moment, if one surely would. */
  quotaRefusing(request: WriteRequest): Exceeded | undefined {
    return this.#state.featureLevel < featureLevels.quotas
      ? undefined
      : refusingQuota(request, this.#state.quotas, this.#store);
  }

  /** The store takes no more for now: proposals are to be refused with ERR_OVERLOADED. */
  get overloaded(): boolean {
    return this.#store.overloaded;
  }

  get counts(): { readonly watches: number; readonly leases: number } {
    return { watches: this.#hub.size, leases: this.#state.leases.count };
  }

  get storeStatistics(): StoreStatistics {
    return this.#store.statistics;
  }

  /** The state hash as of the last applied entry: equal on all members at equal index. */
  stateHash(): StateHash {
    return this.#state.hash();
  }

  /**
   * The hashes at the last 16 indexes that are multiples of 1,024, oldest first: what members compare with one another.
   */
  stateHashes(): readonly StateHash[] {
    return this.#state.hashes;
  }

  // --------------------------------------------------------------------------------------------------------- integrity

  /**
   * Reads the next slice of everything that is stored and holds it against its checksums, and at the end of a round
   * against the sum that apply keeps. Damage is told to the host too: the member stops.
   *
   * @returns undefined when there was nothing to do just now
   * @throws CoterieError ERR_CORRUPT; what a read throws otherwise, after which the slice is read again
   */
  async scrub(): Promise<ScrubStep | undefined> {
    try {
      return await this.#scrub.step();
    } catch (error) {
      const corrupt = error instanceof CoterieError && error.code === 'ERR_CORRUPT';
      if (corrupt && this.#host !== undefined) this.#fail(this.#host, error);
      throw error;
    }
  }

  /** What a read of the stored state has found damaged, if anything: that state is not to be used any more. */
  get damage(): CoterieError | undefined {
    return this.#damage;
  }

  /** The entry at which the last durable checkpoint stands. */
  get checkpointIndex(): number {
    return this.#store.recovered().appliedIndex;
  }

  /** Why no checkpoint could be written, while the disk is full; the maintenance tries it again. */
  get noSpace(): CoterieError | undefined {
    return this.#store.noSpace;
  }

  /** Writes the checkpoint again that was given up for want of room, if there is one. */
  retryCheckpoint(): void {
    this.#store.retryCheckpoint();
  }

  /** Begins a checkpoint of everything applied, so that a newer snapshot can be sent than there is. */
  checkpointSoon(): void {
    this.#store.checkpointSoon();
  }

  // ------------------------------------------------------------------------------------------------------------- reads

  /** @throws CoterieError ERR_FUTURE_REVISION, ERR_COMPACTED, ERR_CORRUPT, ERR_CLOSED */
  get(key: BinaryKey, revision?: number): Promise<{ readonly revision: number; readonly entry?: RawEntry }> {
    return this.#reads.get(key, revision);
  }

  /** @throws CoterieError as `get`, and ERR_TOO_LARGE; `revision` of the result is that of the state which was read */
  range(request: LocalRange): Promise<{ readonly revision: number } & RawRange> {
    const read = this.#reads.range(request);
    return request.ttl === true ? read.then((found) => this.#leaseReads.withTtl(found)) : read;
  }

  /** @throws CoterieError as `get` */
  versions(request: Parameters<Reads['versions']>[0]): ReturnType<Reads['versions']> {
    return this.#reads.versions(request);
  }

  /** @throws CoterieError ERR_OVERLOADED, ERR_CLOSED; the stream throws the errors of `get` */
  iterate(request: IterateRequest): EngineStream<RawEntry> {
    return this.#reads.iterate(request);
  }

  /**
   * @throws CoterieError ERR_INVALID_ARGUMENT, ERR_TOO_MANY_OPS, ERR_OVERLOADED, ERR_CLOSED; the rest comes from the
   *   stream
   */
  watch(request: WatchRequest): ProgressWatch {
    return this.#hub.watch(request);
  }

  /**
   * Resolves when this replica has applied the revision.
   * @throws CoterieError ERR_TIMEOUT, ERR_ABORTED, ERR_CLOSED, ERR_OVERLOADED
   */
  waitForRevision(minRevision: number, control: CallControl = {}): Promise<void> {
    return minRevision <= this.#state.revision ? Promise.resolve() : this.#waiters.wait(minRevision, control);
  }
}
