import type { AppendBatch, CommittedEntry, LoadedLog } from '@coterie/raft';
import { expect } from 'vitest';
import { MvccStateMachine } from '../../src/machine.js';
import { leasePages, openLevelStore, type Store } from '@coterie/store';
import type { ModelOrderedStores } from '@coterie/store/testing';
import { InlineWalRunner, Wal } from '@coterie/wal';
import { applyEntry } from '../machine/apply-entry.js';
import { VirtualClock } from '../machine/virtual-clock.js';
import { blockKeys, hasPages } from '../../../store/test/page-parts.js';
import { tinyLimits } from '../../../store/test/fixture.js';
import type { Life } from './hardware.js';
import { readPast } from './past-reads.js';
import { cluster, entryData, keptChanges, leasesOf, ports, type Recording, type Step } from './recording.js';

type SnapshotStep = Extract<Step, { kind: 'snapshot' }>;

/** What a member has acknowledged, and must therefore still have after a crash. */
export class Promised {
  /** The log is durable up to here. */
  index = 0;
  term = 0;
  /** The index of the last checkpoint that was reported as durable. */
  checkpoint = 0;
  /** Called after each checkpoint, with the size of its blocks. */
  onCheckpoint: ((index: number, blockBytes: number) => void) | undefined;
}

/** A member as its driver runs it: log, store and state machine of one process. */
export class Member {
  readonly #life: Life;
  readonly #recording: Recording;
  readonly #promised: Promised;
  readonly failures: Error[] = [];
  /** Reads of the past that failed at the first attempt. */
  failedReads = 0;
  #wal!: Wal;
  #store!: Store;
  #machine!: MvccStateMachine;
  #seq = 0;
  #durable = 0;
  #checkpoints: { readonly index: number; readonly term: number }[] = [];
  #loaded!: LoadedLog;

  constructor(life: Life, recording: Recording, promised: Promised) {
    this.#life = life;
    this.#recording = recording;
    this.#promised = promised;
  }

  get machine(): MvccStateMachine {
    return this.#machine;
  }

  /** Opens the stored data, and checks the recovered state. */
  async open(): Promise<this> {
    const { files } = this.#life;
    const runner = new InlineWalRunner({ fs: files, schedule: (_, fn) => this.#life.defer(fn) });
    const metadata = Uint8Array.of(7, 7, 7);
    this.#wal = Wal.open({ dir: '/wal', fs: files, runner, metadata, segmentBytes: 4_096 });
    this.#loaded = this.#wal.load();
    const minAppliedIndex = this.#loaded.start.index;
    const opening = openLevelStore({ directory: '/store', ...ports(this.#life), limits: tinyLimits, minAppliedIndex });
    this.#store = await this.#life.until(opening);
    const scheduler = { defer: this.#life.defer };
    this.#machine = new MvccStateMachine({ store: this.#store, clock: new VirtualClock(), scheduler });
    this.#machine.attach({
      checkpointed: (at) => this.#checkpointed(at),
      failed: (error) => this.failures.push(error),
    });
    this.#checkLog();
    await this.#checkState();
    await this.#replay();
    return this;
  }

  /** Does what is left of the recording. */
  async run(): Promise<void> {
    for (const step of this.#recording.steps) {
      const at = step.kind === 'snapshot' ? step.meta.index : step.entry.index;
      if (at <= this.#machine.applied().index) continue;
      if (step.kind === 'snapshot') await this.#takeSnapshot(step);
      else await this.#takeEntry(step.entry);
      if (step.kind === 'snapshot' || at % 24 === 0) await this.readPast();
    }
    await this.#life.drain();
    expect(this.failures).toEqual([]);
  }

  /** Checks that the final state equals that of a member without faults. */
  async checkEnd(): Promise<void> {
    await this.#checkState();
    const { machine } = this;
    expect(machine.applied().index).toBe(Math.max(...this.#recording.truths.keys()));
    const found = await keptChanges(this.#store, machine.compactRevision, machine.revision, this.#life);
    expect(found).toEqual(this.#recording.changes);
    expect(this.failures).toEqual([]);
  }

  /** Reads earlier revisions and the history of keys, which builds indexes and reads frames. */
  async readPast(): Promise<void> {
    const { revision, compactRevision } = this.#machine;
    const subject = { store: this.#store, life: this.#life, failures: this.failures, revision, compactRevision };
    await readPast(subject, this.#recording.model, () => this.failedReads++);
  }

  async close(): Promise<void> {
    await this.#life.until(this.#machine.close());
    await this.#life.until(this.#wal.close());
  }

  #checkLog(): void {
    const { start, entries, hardState } = this.#loaded;
    const last = start.index + entries.length;
    expect(last).toBeGreaterThanOrEqual(this.#promised.index);
    expect(hardState.term).toBeGreaterThanOrEqual(this.#promised.term);
    entries.forEach(({ index, data }, at) => {
      expect(index).toBe(start.index + at + 1);
      const wanted = this.#recording.entries.get(index) as CommittedEntry;
      if (Buffer.compare(data, entryData(wanted)) !== 0) expect(data).toEqual(entryData(wanted));
    });
    this.#durable = last;
  }

  /** The store must hold the exact state of one index, between the last checkpoint and the end of the log. */
  async #checkState(): Promise<void> {
    const { index } = this.#machine.applied();
    expect(index).toBeGreaterThanOrEqual(Math.max(this.#loaded.start.index, this.#promised.checkpoint));
    expect(index).toBeLessThanOrEqual(this.#durable);
    const content = await this.#life.until(this.#store.contentHash());
    if (index === 0) {
      expect(content.keys).toBe(0);
      return;
    }
    const truth = this.#recording.truths.get(index);
    expect({ state: this.#machine.stateHash(), content }).toEqual({ state: truth?.state, content: truth?.content });
    expect(this.#machine.compactRevision).toBe(truth?.compactRevision);
    expect(leasesOf(this.#machine)).toBe(truth?.leases);
  }

  async #replay(): Promise<void> {
    this.#machine.logDurable(this.#durable);
    for (const { index } of this.#loaded.entries)
      if (index > this.#machine.applied().index)
        await this.#apply(this.#recording.entries.get(index) as CommittedEntry);
  }

  async #apply(entry: CommittedEntry): Promise<void> {
    if (entry.index === 2) this.#machine.applyCluster(entry, cluster);
    else await applyEntry(this.#machine, entry, (ready) => this.#life.until(ready));
    expect(this.#machine.stateHash()).toEqual(this.#recording.truths.get(entry.index)?.state);
  }

  /** Half of the entries are committed by the others' disks before they are on this one. */
  async #takeEntry(entry: CommittedEntry): Promise<void> {
    const { index, term } = entry;
    const written = this.#append({
      entries: [{ index, term, kind: 'normal', data: entryData(entry) }],
      hardState: { term, vote: 1, commit: index - 1 },
    }).then(() => this.#durableTo(index, term));
    written.catch((error: unknown) => this.failures.push(error as Error));
    if (index % 2 === 0) {
      await this.#apply(entry);
      // Only some writes are awaited, so the disk is a few entries behind.
      if (index % 8 !== 0) {
        await this.#someSteps(index % 5);
        return;
      }
    }
    await this.#life.until(written);
    if (index % 2 !== 0) await this.#apply(entry);
    await this.#someSteps(index % 3);
  }

  async #someSteps(steps: number): Promise<void> {
    for (let more = steps; more > 0; more--) {
      this.#life.step();
      await this.#life.until(Promise.resolve());
    }
  }

  async #takeSnapshot({ meta, content }: SnapshotStep): Promise<void> {
    const sink = await this.#life.until(this.#machine.receiveSnapshot(meta));
    for (let at = sink.offset; at < content.length; at += 700)
      await this.#life.until(sink.write(content.subarray(at, at + 700)));
    await this.#life.until(sink.commit());
    const hardState = { term: meta.term, vote: 1, commit: meta.index };
    await this.#life.until(this.#append({ entries: [], snapshot: meta, hardState }));
    this.#durableTo(meta.index, meta.term);
    this.#machine.installSnapshot(meta);
    this.#promised.checkpoint = meta.index;
    this.#checkpoints = [{ index: meta.index, term: meta.term }];
  }

  #durableTo(index: number, term: number): void {
    this.#durable = Math.max(this.#durable, index);
    this.#promised.index = Math.max(this.#promised.index, index);
    this.#promised.term = Math.max(this.#promised.term, term);
    this.#machine.logDurable(this.#durable);
  }

  /** As in the driver, the log is released up to the previous checkpoint. */
  #checkpointed(at: { readonly index: number; readonly term: number }): void {
    this.#promised.checkpoint = at.index;
    this.#checkpoints.push(at);
    this.#checkBlocks();
    const previous = this.#checkpoints.at(-2);
    if (previous !== undefined) this.#wal.release(previous);
  }

  /** After a checkpoint, only its own blocks are left. A snapshot that is arriving has another directory. */
  #checkBlocks(): void {
    const state = this.#store.recovered();
    const pages = hasPages(state) ? leasePages(state) : [];
    const used = new Set(pages.flatMap(({ base, patch }) => (patch ? [base, patch] : [base])));
    const counts = new Map<string, number>();
    for (const { directory, key } of (this.#life.ordered as unknown as Pick<ModelOrderedStores, 'records'>).records())
      counts.set(directory, (counts.get(directory) ?? 0) + Number(key.startsWith(blockKeys.start)));
    if (![...counts.values()].includes(used.size))
      this.failures.push(new Error(`${used.size} blocks are used, but these are stored: ${[...counts].join(' ')}`));
    this.#promised.onCheckpoint?.(state.appliedIndex, Buffer.concat([...used]).length);
  }

  #append(batch: Omit<AppendBatch, 'seq' | 'mustSync'>): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#wal.append({ seq: ++this.#seq, mustSync: true, ...batch }, (error) => {
        if (error === undefined) resolve();
        else reject(error);
      });
    });
  }
}
