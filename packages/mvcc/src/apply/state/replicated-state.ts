import { CoterieError, invariant } from '@coterie/errors';
import type { CommittedEntry } from '@coterie/raft';
import { type BinaryKey, featureLevels, type KeyRange, replicatedLimits } from '@coterie/kv/commands';
import { LeaseTable } from '../lease/lease-table.js';
import { type Growth, Quotas } from '../quota/quotas.js';
import { SessionTable } from '../session/session-table.js';
import {
  ContentSum,
  leasePages,
  type FrozenState,
  type KeyedRecord,
  type KeyRecord,
  type RevisionEvents,
  type Store,
  type StoreState,
} from '@coterie/store';
import { tooLarge, type TxnState } from '../txn/execution.js';
import { leasedJobs } from '../txn/job-moves.js';
import { HashChain, type StateHash } from './hash-chain.js';
import { forNewHistory } from './new-history.js';
import { RevisionTimes, withoutTimes } from './revision-times.js';

/** etcd begins at 1, so that the first write is revision 2 and 0 can mean "none". */
const firstRevision = 1;
/** Members compare their hashes at multiples of this index by default. */
const defaultHashEvery = 1_024;
const hashesMax = 16;

/**
 * The replicated state: keys (in the store), revisions, log time, leases, sessions, the cluster and the hash chain.
 *
 * `freeze` and `recover` are inverses. A machine that starts from a checkpoint and applies the same entries passes
 * through the same states as one that never stopped.
 */
export class ReplicatedState implements TxnState {
  /** What `countRead` has reported for the entry that is being applied. */
  readBytes = 0;
  /** The keys that the ranges of this entry have visited. Always 0 below feature level 8. */
  visits = 0;
  #visitsMax = Infinity;
  /** The size of the values that were looked up since `beginCommand`. Always 0 below feature level 7. */
  lookupBytes = 0;
  #lookupBytesMax = Infinity;
  /** The unchanged records that this entry has looked up. Each counts once, and is read once whatever is cached. */
  #lookedUp: Map<BinaryKey, KeyRecord | undefined> | undefined;
  readonly #prepared = new WeakMap<StoreState, LeaseTable>();
  readonly #store: Store;
  readonly #hashEvery: number;
  /** The hashes at the last indexes at which members compare, oldest first. */
  #hashes: readonly StateHash[] = [];
  #sessions = new SessionTable();
  #leases = new LeaseTable();
  #quotas = new Quotas();
  #chain = new HashChain(0);
  #content = new ContentSum();
  #appliedIndex = 0;
  #appliedTerm = 0;
  #revision = firstRevision;
  #compactRevision = 0;
  #logTimeMs = 0;
  #times!: RevisionTimes;
  #featureLevel = 0;
  #cluster: Uint8Array = new Uint8Array(0);

  readonly #supportedLevel: number;

  /**
   * @param supportedLevel the highest feature level that this member supports
   * @param hashEvery hashes are kept for comparison at multiples of this index
   */
  constructor(store: Store, supportedLevel: number, hashEvery = defaultHashEvery) {
    this.#store = store;
    this.#supportedLevel = supportedLevel;
    this.#hashEvery = hashEvery;
    this.recover();
  }

  get appliedIndex(): number {
    return this.#appliedIndex;
  }

  get appliedTerm(): number {
    return this.#appliedTerm;
  }

  get revision(): number {
    return this.#revision;
  }

  get compactRevision(): number {
    return this.#compactRevision;
  }

  get logTimeMs(): number {
    return this.#logTimeMs;
  }

  /** The encoded cluster state. */
  get cluster(): Uint8Array {
    return this.#cluster;
  }

  get sessions(): SessionTable {
    return this.#sessions;
  }

  get leases(): LeaseTable {
    return this.#leases;
  }

  /** The newest known revision at this log time, or 0. */
  revisionAt(logTimeMs: number): number {
    return this.#logTimeMs <= logTimeMs ? this.#revision : this.#times.at(logTimeMs);
  }

  get quotas(): Quotas {
    return this.#quotas;
  }

  get featureLevel(): number {
    return this.#featureLevel;
  }

  get chain(): HashChain {
    return this.#chain;
  }

  /** The checksum of all live records, as of the last applied entry. */
  get content(): ContentSum {
    return this.#content;
  }

  get hashes(): readonly StateHash[] {
    return this.#hashes;
  }

  hash(): StateHash {
    return {
      index: this.#appliedIndex,
      revision: this.#revision,
      chain: this.#chain.value,
      content: this.#content.sum,
    };
  }

  /**
   * Loads the state of the store's checkpoint.
   *
   * @throws CoterieError ERR_CORRUPT, ERR_FEATURE_LEVEL
   */
  recover(): void {
    const state = this.#store.recovered();
    this.#checkLevel(state.featureLevel);
    this.#featureLevel = state.featureLevel;
    this.#quotas = Quotas.decode(state.quotas);
    const { times, sessions } = withoutTimes(state.sessions);
    this.#times = times;
    this.#sessions = SessionTable.decode(sessions);
    this.#leases = this.#prepared.get(state) ?? LeaseTable.load(leasePages(state));
    this.#prepared.delete(state);
    this.#chain = new HashChain(state.chain);
    this.#content = new ContentSum(state.contentSum, state.keys);
    this.#appliedIndex = state.appliedIndex;
    this.#appliedTerm = state.appliedTerm;
    this.#revision = Math.max(state.revision, firstRevision);
    this.#compactRevision = state.compactRevision;
    this.#logTimeMs = state.logTimeMs;
    this.#cluster = state.cluster;
    this.#hashes = [];
    if (!this.#keepsTimes) this.#times.note(this.#logTimeMs, this.#revision);
  }

  /** Decodes a received state's leases ahead of `recover`, which would block for seconds. It changes nothing. */
  *prepare(state: StoreState): Generator<undefined, void> {
    if (state.featureLevel <= this.#supportedLevel)
      this.#prepared.set(state, yield* LeaseTable.loading(leasePages(state)));
  }

  /** See {@link forNewHistory}. Not part of apply: only for an offline member whose log no other member will replay. */
  beginHistory(generationGap: number, jump: number): void {
    if (jump > 0) this.raiseRevision(this.#revision + jump);
    const { sessions, leases } = forNewHistory(this.#leases.pages(), generationGap);
    this.#sessions = SessionTable.decode(sessions);
    this.#leases = leases;
  }

  /**
   * Advances log time for keys' own TTLs, while all other leases keep their remaining time. No entry records this, so
   * it is only for a restored state that has no copy and no entry yet.
   */
  skipTo(logTimeMs: number): void {
    this.#leases.postponeGranted(logTimeMs - this.#logTimeMs);
    this.#logTimeMs = logTimeMs;
  }

  /** Freezes the state for a checkpoint or a backup. The leases are encoded while apply continues. */
  freezeSliced(): FrozenState {
    return { ...this.#numbers(), leases: this.#leases.freeze() };
  }

  #numbers(): Omit<StoreState, 'leases'> {
    return {
      appliedIndex: this.#appliedIndex,
      appliedTerm: this.#appliedTerm,
      revision: this.#revision,
      compactRevision: this.#compactRevision,
      logTimeMs: this.#logTimeMs,
      chain: this.#chain.value,
      contentSum: this.#content.sum,
      keys: this.#content.keys,
      featureLevel: this.#featureLevel,
      quotas: this.#quotas.encode(),
      cluster: this.#cluster,
      sessions: this.#keepsTimes ? this.#times.encodeWith(this.#sessions.encode()) : this.#sessions.encode(),
    };
  }

  /** Below this level, revision times are not replicated and start anew with each process. */
  get #keepsTimes(): boolean {
    return this.#featureLevel >= featureLevels.endings;
  }

  /** Starts the next entry. Its commands follow, then {@link endEntry}. */
  beginEntry(entry: CommittedEntry): void {
    this.readBytes = 0;
    this.visits = 0;
    this.#begin(entry.index, entry.term);
    // The timestamp came over the network, so it may be earlier than log time, or not finite.
    if (entry.stampMs > this.#logTimeMs && Number.isFinite(entry.stampMs)) this.#logTimeMs = entry.stampMs;
  }

  endEntry(): void {
    this.#lookedUp = undefined;
    this.#times.note(this.#logTimeMs, this.#revision);
    this.#end();
  }

  applyCluster(at: { readonly index: number; readonly term: number }, cluster: Uint8Array): void {
    this.#begin(at.index, at.term);
    this.#cluster = cluster;
    this.#chain.mixNumber(cluster.length);
    this.#end();
  }

  // ------------------------------------------------------------------------------------- what a command reads and does

  /** Starts to count the reads of a command. A lookup beyond `bytesMax` refuses it. */
  beginCommand(bytesMax = Infinity): void {
    this.#visitsMax = this.visits + replicatedLimits.scanKeys;
    this.lookupBytes = 0;
    this.#lookupBytesMax = bytesMax;
  }

  lookup(key: BinaryKey): KeyRecord | undefined {
    const known = this.#lookedUp?.get(key);
    const record = known ?? this.#store.lookup(key);
    if (record === undefined || known !== undefined || this.#featureLevel < featureLevels.counters) return record;
    this.lookupBytes += record.value.length;
    (this.#lookedUp ??= new Map()).set(key, record);
    if (this.lookupBytes > this.#lookupBytesMax) throw tooLarge(this.#lookupBytesMax);
    return record;
  }

  scan(range: KeyRange, limit: number): readonly KeyedRecord[] {
    const records = this.#store.scan(range, limit);
    invariant(records !== undefined, 'what an entry reads was loaded before it is applied', {
      index: this.#appliedIndex,
      limit,
    });
    return records;
  }

  countRead(bytes: number): void {
    this.readBytes += bytes;
  }

  countVisits(keys: number): void {
    if (this.#featureLevel >= featureLevels.jobRecords) this.visits += keys;
    if (this.visits > this.#visitsMax) throw tooLarge(replicatedLimits.scanKeys);
  }

  /** Commits the changes of the next revision, with their measured quota growth and the jobs that they make. */
  commit(change: RevisionEvents, growth: Growth, madeJobs?: ReadonlySet<BinaryKey>): void {
    invariant(change.revision === this.#revision + 1, 'revisions have no gap', {
      revision: this.#revision,
      change: change.revision,
    });
    this.#store.commit(change);
    const recordsJobs = this.#featureLevel >= featureLevels.jobRecords;
    const jobs = recordsJobs ? leasedJobs(change, madeJobs, this.#leases) : undefined;
    this.#leases.committed(change, jobs);
    if (jobs !== undefined) this.#chain.mix(jobs.size);
    this.#revision = change.revision;
    this.#quotas.add(growth);
    for (const event of change.events) {
      const { key, after } = event;
      // Deleting it would make the Map shrink and grow for each command.
      if (event.before !== undefined) this.#lookedUp?.set(key, undefined);
      this.#content.change(event);
      // A record's checksum covers its key. A delete has no checksum, so its key is mixed in.
      if (after !== undefined) this.#chain.mix(after.crc32c);
      else this.#chain.mixText(key);
    }
  }

  compact(revision: number): void {
    this.#store.compact(revision);
    this.#compactRevision = revision;
    this.#times.compacted(revision);
    this.#chain.mixNumber(revision);
  }

  /** Jumps to this revision. Everything up to it counts as compacted. */
  raiseRevision(revision: number): void {
    this.#revision = revision;
    this.compact(revision);
  }

  /**
   * @throws CoterieError ERR_FEATURE_LEVEL if this build does not support the level, and so cannot apply later entries
   */
  raiseLevel(level: number): void {
    this.#checkLevel(level);
    if (!this.#keepsTimes) this.#times = new RevisionTimes();
    if (level >= featureLevels.jobRecords)
      this.#leases.beginRecordingJobs(this.#featureLevel >= featureLevels.counters);
    this.#featureLevel = level;
    this.#chain.mixNumber(level);
  }

  #checkLevel(level: number): void {
    if (level <= this.#supportedLevel) return;
    throw new CoterieError('ERR_FEATURE_LEVEL', {
      message: `the cluster is at feature level ${level}, this build supports ${this.#supportedLevel}: install a newer one`,
      level,
      supported: this.#supportedLevel,
    });
  }

  #begin(index: number, term: number): void {
    invariant(index === this.#appliedIndex + 1, 'entries apply in order, each once', {
      applied: this.#appliedIndex,
      index,
    });
    this.#appliedIndex = index;
    this.#appliedTerm = term;
  }

  #end(): void {
    this.#chain.mixNumber(this.#appliedIndex);
    this.#chain.mixNumber(this.#revision);
    this.#chain.mixNumber(this.#quotas.liveBytes);
    if (this.#appliedIndex % this.#hashEvery === 0) this.#hashes = [...this.#hashes, this.hash()].slice(-hashesMax);
  }
}
