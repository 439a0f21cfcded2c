import fs from 'node:fs';
import { createRequire } from 'node:module';
import os from 'node:os';
import path from 'node:path';
import { inRange, type KeyRange } from '@coterie/kv/commands';
import type { CommittedEntry } from '@coterie/raft';
import type { SessionListener } from '@coterie/session';
import type {
  FrozenState,
  KeyedRecord,
  KeyRecord,
  RevisionEvents,
  Store,
  StoreHost,
  StoreState,
  Wanted,
} from '@coterie/store';
import { installRelease, lastRelease } from '../../../coterie/test/released/released-build.mjs';
import { MvccStateMachine } from '../../src/machine.js';
import { emptyImage } from '../machine/memory-store.js';
import { ManualScheduler, VirtualClock } from '../machine/virtual-clock.js';
import { smallLimits } from './small-limits.js';

/** A checkpoint. Its records are in key order. */
export interface Saved {
  readonly state: StoreState;
  readonly records: readonly KeyedRecord[];
}

export const nothingSaved: Saved = { state: emptyImage.state, records: [] };

export function finished({ leases, ...state }: FrozenState): StoreState {
  return { ...state, leases: leases instanceof Uint8Array ? leases : leases.finish() };
}

/** What apply needs of a store. A warm one has everything in memory, a cold one only what prefetch promises. */
export class ListStore {
  records: readonly KeyedRecord[];
  /** The test resets these two. */
  changes: RevisionEvents[] = [];
  scanned = 0;
  readonly #state: StoreState;
  readonly #loaded: Map<KeyRange, string | undefined> | undefined;
  #host!: StoreHost;

  constructor({ state, records }: Saved, cache: 'warm' | 'cold') {
    this.records = records;
    this.#state = state;
    this.#loaded = cache === 'cold' ? new Map() : undefined;
  }

  get asStore(): Store {
    return this as unknown as Store;
  }

  save(): Saved {
    return { state: finished(this.#host.freeze()), records: this.records };
  }

  recovered(): StoreState {
    return this.#state;
  }

  attach(host: StoreHost): void {
    this.#host = host;
  }

  /** Loads one range per call, as the real store does when they are large. */
  prefetch({ ranges }: Wanted): boolean {
    const next = ranges.find(({ range }) => this.#loaded?.has(range) === false);
    if (next === undefined) return true;
    const { found, stopped } = this.#first(next.range, next.limit, next.stopBytes);
    this.#loaded!.set(next.range, stopped ? found.at(-1)!.key : undefined);
    return false;
  }

  scan(range: KeyRange, limit: number, stopBytes?: number): readonly KeyedRecord[] | undefined {
    if (this.#loaded?.has(range) === false) return undefined;
    const [{ found, stopped }, lastLoaded] = [this.#first(range, limit, stopBytes), this.#loaded?.get(range)];
    this.scanned += found.length;
    return lastLoaded === undefined || (stopped && found.at(-1)!.key <= lastLoaded) ? found : undefined;
  }

  lookup(key: string): KeyRecord | undefined {
    return this.records.find((each) => each.key === key)?.record;
  }

  peek(key: string): KeyRecord | undefined {
    return this.lookup(key);
  }

  commit(change: RevisionEvents): void {
    const records = this.records.filter(({ key }) => !change.events.some((event) => event.key === key));
    for (const { key, after } of change.events) if (after !== undefined) records.push({ key, record: after });
    this.records = records.sort((a, b) => (a.key < b.key ? -1 : 1));
    this.changes.push(change);
  }

  entryApplied(): void {
    this.#loaded?.clear();
  }

  compact(): void {}

  #first(range: KeyRange, limit: number, stopBytes = Infinity) {
    const found: KeyedRecord[] = [];
    let bytes = 0;
    for (const each of this.records) {
      if (!inRange(each.key, range)) continue;
      bytes += each.key.length + each.record.value.length;
      if (found.push(each) >= limit || bytes > stopBytes) return { found, stopped: true };
    }
    return { found, stopped: false };
  }
}

/** A call of a session listener: its name and arguments. */
export type Report = readonly [keyof SessionListener, ...unknown[]];

export function reportingTo(reports: Report[]): SessionListener {
  const report =
    (name: Report[0]) =>
    (...args: unknown[]) =>
      void reports.push([name, ...args]);
  const [opened, settled, gap] = [report('opened'), report('settled'), report('gap')];
  return { opened, settled, gap, ended: report('ended'), rebound: report('rebound') };
}

/** Everything that an entry did. */
export interface Applied {
  readonly saved: Saved;
  readonly reports: readonly Report[];
}

/** Starts a replica from a checkpoint, and applies one entry. */
export function applyAfterRestart(
  saved: Saved,
  entry: CommittedEntry,
  cache: 'warm' | 'cold',
  Machine = MvccStateMachine,
): Applied {
  const [store, reports] = [new ListStore(saved, cache), [] as Report[]];
  const machine = new Machine({ store: store.asStore, clock: new VirtualClock(), scheduler: new ManualScheduler() });
  machine.attach({ checkpointed: () => undefined, failed: () => undefined });
  machine.listen(reportingTo(reports));
  while (!machine.prepare(entry, () => undefined));
  machine.apply(entry);
  return { saved: store.save(), reports };
}

/** The state machine of the last release, with the same small limits. */
export function loadReleasedMachine(): typeof MvccStateMachine {
  const folder = fs.mkdtempSync(path.join(os.tmpdir(), 'coterie-apply-'));
  try {
    installRelease(lastRelease, folder);
    const load = createRequire(path.join(folder, 'program.js'));
    Object.assign(load('@coterie/kv/commands').replicatedLimits, smallLimits);
    return load('@coterie/mvcc').MvccStateMachine;
  } finally {
    fs.rmSync(folder, { recursive: true, force: true });
  }
}
