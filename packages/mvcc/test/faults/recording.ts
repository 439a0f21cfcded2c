import { SeededRandom } from '@coterie/raft/testing';
import type { ClusterState, CommittedEntry, Random, SnapshotMeta } from '@coterie/raft';
import { encodeOpenSession, encodeWrite, featureLevels, type WriteRequest } from '@coterie/kv/commands';
import { pickedIdsAbove } from '../../src/apply/lease/lease-table.js';
import { MvccStateMachine } from '../../src/machine.js';
import type { StateHash } from '../../src/apply/state/hash-chain.js';
import { type ContentHash, openLevelStore, type Store } from '@coterie/store';
import { applyEntry } from '../machine/apply-entry.js';
import { VirtualClock } from '../machine/virtual-clock.js';
import { allChanges, bytes, tinyLimits } from '../../../store/test/fixture.js';
import { NaiveModel, showChanges } from '../../../store/test/naive-model.js';
import { Hardware, type Life } from './hardware.js';

export const cluster: ClusterState = {
  conf: { voters: [1, 2, 3], votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false },
  members: [{ id: 1, data: Uint8Array.of(1, 2) }],
};

/** What a member under test does next. */
export type Step =
  | { readonly kind: 'entry'; readonly entry: CommittedEntry }
  | { readonly kind: 'cluster'; readonly entry: CommittedEntry }
  /** It has missed entries, and its leader sends a snapshot that ends where the next step begins. */
  | { readonly kind: 'snapshot'; readonly meta: SnapshotMeta; readonly content: Uint8Array };

/** The expected state of a member that has applied an index. */
export interface Truth {
  readonly state: StateHash;
  readonly content: ContentHash;
  readonly compactRevision: number;
  readonly featureLevel: number;
  readonly leases: string;
}

/** A workload, and its results on a member without faults. */
export interface Recording {
  readonly steps: readonly Step[];
  readonly truths: ReadonlyMap<number, Truth>;
  /** By index, as the log must hold it. */
  readonly entries: ReadonlyMap<number, CommittedEntry>;
  /** All changes from the last compaction on, as text. */
  readonly changes: readonly string[];
  /** Every revision, for reads of the past. */
  readonly model: NaiveModel;
}

/** The bytes of an entry in the log. */
export function entryData({ commands, stampMs }: CommittedEntry): Uint8Array {
  return Buffer.concat([
    bytes(`${stampMs} `),
    ...commands.flatMap((command) => [bytes(`${command.length} `), command]),
  ]);
}

/** Every change that is kept, as text. */
export async function keptChanges(store: Store, from: number, through: number, life: Life): Promise<string[]> {
  return showChanges(await life.until(allChanges(store, from, through, 700)));
}

/** Every lease with its keys and remaining time. An entry grants one at most. */
export function leasesOf(machine: MvccStateMachine): string {
  const ids = Array.from({ length: machine.applied().index }, (_, at) => pickedIdsAbove + 1 + at);
  return JSON.stringify(ids.flatMap((id) => machine.lease(id) ?? []));
}

/** The entries that raise the feature level. */
const rises = new Map<number, number>([
  [8, featureLevels.jobRecords],
  [34, featureLevels.leasePages],
]);

class Requests {
  readonly #random: Random;
  #sequence = 0;

  constructor(random: Random) {
    this.#random = random;
  }

  command(revision: number, compactRevision: number): Uint8Array {
    const sequence = ++this.#sequence;
    return encodeWrite(1, sequence, sequence, this.#request(revision, compactRevision));
  }

  /** Raises the level, or writes, renews or deletes a key with a TTL. */
  leaseCommand(index: number): Uint8Array {
    const sequence = ++this.#sequence;
    return encodeWrite(1, sequence, sequence, this.#leaseRequest(index));
  }

  #leaseRequest(index: number): WriteRequest {
    const level = rises.get(index);
    if (level !== undefined) return { kind: 'raiseLevel', level, members: cluster.conf.voters };
    const [key, id] = [
      `ttl-${this.#random.nextInt(30)}-`.padEnd(30, 'x'),
      pickedIdsAbove + this.#random.nextInt(index),
    ];
    if (index % 7 === 0) return { kind: 'renewLeases', leases: [{ id, generation: id }] };
    if (index % 11 === 0) return { kind: 'revokeLease', id, generation: id };
    return { kind: 'put', key, value: bytes('session'), prev: false, ttlMs: 60_000 };
  }

  #request(revision: number, compactRevision: number): WriteRequest {
    const what = this.#random.nextInt(12);
    const key = `key-${this.#random.nextInt(9)}`;
    if (what === 0 && revision - compactRevision > 12)
      return { kind: 'compact', revision: revision - 4 - this.#random.nextInt(6) };
    if (what < 3) return { kind: 'delete', range: { start: key, end: `key-${this.#random.nextInt(10)}` }, prev: false };
    if (what < 5) return { kind: 'add', key: `count-${this.#random.nextInt(3)}`, delta: 1 };
    const value = bytes(sequenceText(this.#sequence).repeat(1 + this.#random.nextInt(20)));
    if (what < 8) return { kind: 'put', key, value, prev: false };
    const put = { kind: 'put', key, value, prev: false } as const;
    const other = { kind: 'put', key: `other-${this.#random.nextInt(4)}`, value, prev: false } as const;
    return { kind: 'txn', compare: [], success: [put, other], failure: [] };
  }
}

function sequenceText(sequence: number): string {
  return `value ${sequence} `;
}

/**
 * @param missed index ranges that the member under test gets as a snapshot: all up to the first checkpoint behind them
 */
export async function record(seed: number, length: number, missed: readonly number[]): Promise<Recording> {
  const random = new SeededRandom(seed);
  const hardware = new Hardware(seed, seed);
  const life = hardware.boot();
  const store = await life.until(openLevelStore({ directory: '/store', ...ports(life), limits: tinyLimits }));
  const machine = new MvccStateMachine({ store, clock: new VirtualClock(), scheduler: { defer: life.defer } });
  let checkpoint = 0;
  machine.attach({
    checkpointed: ({ index }) => (checkpoint = index),
    failed: (error) => {
      throw error;
    },
  });
  const requests = new Requests(random);
  const steps: Step[] = [];
  const truths = new Map<number, Truth>();
  const entries = new Map<number, CommittedEntry>();
  const model = new NaiveModel(machine.revision);
  let skippedFrom: number | undefined;
  for (let index = 1; index <= length; index++) {
    const commands: Uint8Array[] = [];
    if (index === 1) commands.push(encodeOpenSession('0123456789abcdef'));
    else if (index !== 2)
      for (let more = random.nextInt(3); more >= 0; more--)
        commands.push(requests.command(machine.revision, machine.compactRevision));
    if (index > 2) commands.push(requests.leaseCommand(index));
    const entry: CommittedEntry = {
      index,
      term: 1 + Math.floor(index / 20),
      stampMs: 1_000 + index,
      wallMs: 0,
      commands,
    };
    entries.set(index, entry);
    if (index === 2) machine.applyCluster(entry, cluster);
    else await applyEntry(machine, entry, (ready) => life.until(ready));
    for (const change of await life.until(allChanges(store, model.revision + 1, machine.revision))) model.take(change);
    machine.logDurable(index);
    await life.drain();
    const content = await life.until(store.contentHash());
    const { compactRevision, featureLevel } = machine;
    truths.set(index, {
      state: machine.stateHash(),
      content,
      compactRevision,
      featureLevel,
      leases: leasesOf(machine),
    });
    if (missed.includes(index)) skippedFrom ??= index;
    if (skippedFrom === undefined) steps.push({ kind: index === 2 ? 'cluster' : 'entry', entry });
    else if (checkpoint === index) {
      steps.push(await snapshotOf(machine, life));
      skippedFrom = undefined;
    }
  }
  if (skippedFrom !== undefined) throw new Error('no checkpoint ends the entries that are missed');
  const changes = await keptChanges(store, machine.compactRevision, machine.revision, life);
  return { steps, truths, entries, changes, model };
}

async function snapshotOf(machine: MvccStateMachine, life: Life): Promise<Step> {
  const { meta, source } = await life.until(machine.openSnapshot());
  const parts: Uint8Array[] = [];
  for (let at = 0; at < source.size; at += 1_000) parts.push(Uint8Array.from(await life.until(source.read(at, 1_000))));
  await life.until(source.close());
  return { kind: 'snapshot', meta, content: Buffer.concat(parts) };
}

/** The storage ports for a store of this process. */
export function ports(life: Life): Pick<Life, 'files' | 'background' | 'ordered' | 'defer'> {
  const { files, background, ordered, defer } = life;
  return { files, background, ordered, defer };
}
