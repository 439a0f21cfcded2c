import type { CommittedEntry } from '@coterie/raft';
import { encodeExpireLeases, refusalError, type WriteRequest, type WriteResult } from '@coterie/kv/commands';
import {
  type Kv,
  KvRoot,
  type EngineStream,
  type GetRequest,
  type IterateRequest,
  type KvEngine,
  type RangeRequest,
  type RawBatch,
  type VersionsRequest,
  type WatchRequest,
} from '@coterie/kv';
import { MvccStateMachine } from '../../src/machine.js';
import type { KeptOutcome } from '@coterie/session';
import type { Store, StoreLimits } from '@coterie/store';
import type { LogWriter } from '../machine/log-writer.js';
import { applyEntry } from '../machine/apply-entry.js';
import { VirtualClock } from '../machine/virtual-clock.js';
import { World } from '../../../store/test/fixture.js';

const conf = { voters: [1], votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false };
/** More microtasks than any call needs unless it is blocked. */
const turnsMax = 150;
/** More steps than any call needs. A call that exceeds them is in an endless loop. */
const stepsMax = 2_000;

/** Limits so small that watches fall behind, caches evict, and history files are short. */
const limits: Partial<StoreLimits> = {
  checkpointBytes: 900,
  sliceRecords: 3,
  sliceBytes: 700,
  cacheBytes: 500,
  prefetchBytes: 1_000,
  recentBytes: 300,
  segmentBytes: 500,
};
const watchBytes = 400;

interface Open {
  readonly request: WriteRequest;
  readonly resolve: (result: WriteResult) => void;
  readonly reject: (error: unknown) => void;
}

/**
 * One replica as an application uses it: a `Kv` over the state machine and the real store, on a simulated disk. Its log
 * is durable at once and shared with other replicas. The test decides when pending writes become an entry.
 */
export class Member implements KvEngine {
  readonly #world: World;
  readonly #log: LogWriter;
  readonly #limits: Partial<StoreLimits>;
  #store!: Store;
  #machine!: MvccStateMachine;
  #issued: Open[] = [];
  #open = new Map<number, Open>();
  readonly #failures: Error[] = [];
  /** Replaced at each restart. */
  kv!: Kv<Uint8Array, Uint8Array>;

  constructor(seed: number, log: LogWriter, more: Partial<StoreLimits> = {}) {
    this.#world = new World(seed);
    this.#log = log;
    this.#limits = { ...limits, ...more };
  }

  /** Opens the store and replays the log after its checkpoint. @returns the number of replayed entries */
  async start(): Promise<number> {
    const { schedule } = this.#world;
    this.#store = await this.#world.open(this.#limits);
    const clock = new VirtualClock();
    const scheduler = { defer: schedule.add };
    this.#machine = new MvccStateMachine({ store: this.#store, clock, scheduler, limits: { watchBytes } });
    this.#machine.attach({ checkpointed: () => undefined, failed: (error) => this.#failures.push(error) });
    const ignore = (): void => undefined;
    this.#machine.listen({
      opened: ignore,
      gap: ignore,
      ended: ignore,
      rebound: ignore,
      settled: (_session, sequence, outcome) => this.#settled(sequence, outcome),
    });
    this.kv = new KvRoot(this, { clock, scheduler }).withEncoding({ key: 'bytes', value: 'bytes' });
    return this.catchUp();
  }

  async catchUp(): Promise<number> {
    const missed = this.#log.log.slice(this.#machine.applied().index);
    for (const entry of missed) await this.#apply(entry);
    return missed.length;
  }

  /** Crashes the process. Unsynced writes may survive in part. */
  async crash(): Promise<void> {
    await this.#world.crash();
  }

  async close(): Promise<void> {
    await this.run(this.#machine.close());
    await this.drain();
  }

  get failures(): readonly Error[] {
    return this.#failures;
  }

  /** Runs pending operations until the promise settles. */
  async run<T>(promise: Promise<T>): Promise<T> {
    let done = false;
    const settle = (): void => void (done = true);
    promise.then(settle, settle);
    for (let steps = 0; ; steps++) {
      if (steps > stepsMax) throw new Error(`not settled after ${stepsMax} steps`);
      for (let turns = 0; turns < turnsMax && !done; turns++) await Promise.resolve();
      if (done) return promise;
      if (!this.#world.schedule.step()) throw new Error('nothing is due, and the promise is pending');
    }
  }

  /** Runs some of the pending operations. */
  async step(count: number): Promise<void> {
    for (let left = count; left > 0 && this.#world.schedule.step(); left--) {
      for (let turns = 0; turns < 10; turns++) await Promise.resolve();
    }
  }

  /** Runs all pending operations, including those that they start. */
  async drain(): Promise<void> {
    for (let steps = 0; ; steps++) {
      if (steps > stepsMax) throw new Error(`something is due after ${stepsMax} steps`);
      for (let turns = 0; turns < 20; turns++) await Promise.resolve();
      if (!this.#world.schedule.step()) return;
    }
  }

  /** Takes over the state of another member, by its snapshot. */
  async installFrom(other: Member): Promise<void> {
    await other.drain();
    const { meta: sent, source } = await other.run(other.#store.openSnapshot());
    const meta = { ...sent, conf };
    const sink = await this.run(this.#machine.receiveSnapshot(meta));
    for (let at = 0; at < source.size; at += 4_096) {
      await this.run(sink.write(await other.run(source.read(at, Math.min(4_096, source.size - at)))));
    }
    await this.run(sink.commit());
    await other.run(source.close());
    this.#machine.installSnapshot(meta);
  }

  get appliedIndex(): number {
    return this.#machine.applied().index;
  }

  /** Ends the leases that are due at the log's time, as a leader does. */
  async expire(): Promise<void> {
    for (let due; (due = this.#machine.takeDueLeases(this.#log.stampMs)).length > 0;)
      await this.#apply(this.#log.append([encodeExpireLeases(due)]));
  }

  get historyFiles(): number {
    return this.#world.disk.paths.filter((path) => path.endsWith('.history')).length;
  }

  /** Makes one entry of everything that was issued, and applies it. */
  async commit(): Promise<void> {
    const issued = this.#issued;
    this.#issued = [];
    if (issued.length === 0) return;
    const entry = this.#log.write(...issued.map(({ request }) => request));
    for (const [at, open] of issued.entries()) this.#open.set(this.#log.sequence - issued.length + 1 + at, open);
    await this.#apply(entry);
  }

  async #apply(entry: CommittedEntry): Promise<void> {
    await applyEntry(this.#machine, entry, (ready) => this.run(ready));
    this.#machine.logDurable(entry.index);
    await this.step(this.#world.random.nextInt(4));
  }

  #settled(sequence: number, outcome: KeptOutcome): void {
    const open = this.#open.get(sequence);
    this.#open.delete(sequence);
    if (open === undefined) return;
    if (typeof outcome === 'string') open.reject(new Error(`the outcome of ${sequence} is ${outcome}`));
    else if (outcome.kind === 'refused') open.reject(refusalError(outcome));
    else open.resolve(outcome);
  }

  write(request: WriteRequest): Promise<WriteResult> {
    return new Promise((resolve, reject) => this.#issued.push({ request, resolve, reject }));
  }

  get(request: GetRequest) {
    return this.#machine.get(request.key, request.revision);
  }

  range(request: RangeRequest) {
    return this.#machine.range(request);
  }

  versions(request: VersionsRequest) {
    return this.#machine.versions(request);
  }

  iterate(request: IterateRequest) {
    return this.#machine.iterate(request);
  }

  watch(request: WatchRequest): EngineStream<RawBatch> {
    return this.#machine.watch(request);
  }

  lease(): Promise<never> {
    return Promise.reject(new Error('no life here has leases'));
  }

  leases(): never {
    throw new Error('no life here has leases');
  }
}
