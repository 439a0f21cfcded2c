import type { SnapshotMeta } from '@coterie/raft';
import type { FuzzTarget } from '@coterie/raft/testing';
import { expect } from 'vitest';
import { blockHeadBytes, ChangeAssembler, ListedRun } from '@coterie/store';
import { crc32c, viewOf } from '@coterie/wal';
import { record } from '../faults/recording.js';
import { NaiveModel, showChanges } from '../../../store/test/naive-model.js';
import { World, Writer, bytes } from '../../../store/test/fixture.js';

// ---- history

const model = new NaiveModel(1);

async function historySamples(): Promise<Uint8Array[]> {
  const world = new World(1);
  const writer = new Writer(await world.open());
  for (let at = 0; at < 12; at++) {
    const change = writer.apply([
      [`key-${at % 3}`, bytes('v'.repeat(at * 3))],
      [`key-${(at + 1) % 3}`, at % 2 === 0 ? undefined : bytes('w')],
    ]);
    if (change !== undefined) model.take(change);
  }
  return [new ListedRun(model.log).frames({ at: 0, sub: 0 }, model.log.length, Number.POSITIVE_INFINITY).bytes];
}

/** Damage must be refused, but complete revisions before it may be returned. */
function checkHistory(input: Uint8Array): void {
  const assembler = new ChangeAssembler(2);
  try {
    assembler.take(input, Number.POSITIVE_INFINITY);
  } finally {
    const taken = showChanges(assembler.changes);
    expect(taken).toEqual(showChanges(model.log.slice(0, assembler.changes.length)));
  }
}

// ---- snapshots

export interface SnapshotSample {
  readonly meta: SnapshotMeta;
  readonly content: Uint8Array;
}

/** The snapshots that a recorded member sends. */
export async function snapshotSamples(): Promise<readonly SnapshotSample[]> {
  const { steps } = await record(3, 72, [20, 50]);
  return steps.flatMap((step) => (step.kind === 'snapshot' ? [step] : []));
}

/** Repairs the checksum of each block, as far as the length fields can be followed. */
function sumBlocksAgain(input: Uint8Array): void {
  const view = viewOf(input);
  for (let at = 0; at + blockHeadBytes <= input.length;) {
    const next = at + blockHeadBytes + view.getUint32(at, true);
    if (next > input.length) return;
    view.setUint32(at + 4, crc32c(input, 0, at + 8, next), true);
    at = next;
  }
}

/** A new member receives each snapshot. If it accepts one, it must have exactly the sender's state. */
async function checkSnapshot(input: Uint8Array, { meta, content }: SnapshotSample, repaired: boolean): Promise<void> {
  const world = new World(1);
  const store = await world.open();
  try {
    const sink = await world.schedule.until(store.receiveSnapshot({ ...meta, size: input.length }));
    for (let at = 0; at < input.length; at += 2_000)
      await world.schedule.until(sink.write(input.subarray(at, at + 2_000)));
    await world.schedule.until(sink.commit());
    store.installSnapshot({ ...meta, size: input.length });
    expect(store.recovered().appliedIndex).toBe(meta.index);
    if (!repaired) expect(Buffer.compare(input, content)).toBe(0);
    await world.schedule.until(store.contentHash());
  } finally {
    await world.schedule.until(store.close());
  }
}

export async function fileTargets(): Promise<readonly FuzzTarget[]> {
  const snapshots = await snapshotSamples();
  const samples = snapshots.map(({ content }) => content);
  return [
    { name: 'history', share: 5, samples: await historySamples(), check: checkHistory },
    {
      name: 'snapshot',
      share: 1,
      samples,
      repair: sumBlocksAgain,
      check: (input, sample, repaired) =>
        checkSnapshot(input, snapshots[samples.indexOf(sample)] as SnapshotSample, repaired),
    },
  ];
}
