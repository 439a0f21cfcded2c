import { revisionMax } from '@coterie/kv/commands';
import { SeededRandom } from '@coterie/raft/testing';
import { expect, test } from 'vitest';
import { inspectStorage } from '../../src/offline/recover-storage.js';
import { OfflineMachine, writtenAtMs } from './offline-machine.js';

const keys = 5;
/** An empty store is at revision 1. */
const survivorRevision = 1 + keys;
const yearMs = 365 * 86_400_000;
const clockRevision = (wallMs: number): number => 1000 * (wallMs - Date.UTC(2020, 0));

test.each([
  ['leads to the number of the clock', 60_000, undefined, clockRevision(writtenAtMs + 60_000) - survivorRevision],
  ['is one billion if the clock is in 1970', -writtenAtMs, undefined, 1_000_000_000],
  ['equals bumpRevisions if that is set', 60_000, 7, 7],
  ['may reach the highest revision', 0, revisionMax - survivorRevision - 1, revisionMax - survivorRevision - 1],
])('a recovery raises the revision by an amount that %s', async (_, ageMs, bumpRevisions, jump) => {
  const machine = await new OfflineMachine().survivor(keys);
  machine.wallMs = writtenAtMs + ageMs;
  expect((await machine.done(machine.recover({ bumpRevisions }))).revision).toBe(survivorRevision + jump);
});

test('a recovery raises the revision even at a feature level without a log entry for revision jumps', async () => {
  const machine = await new OfflineMachine().survivor(keys, 2);
  await machine.done(machine.recover({ bumpRevisions: 100 }));
  const revision = survivorRevision + 100;
  expect(await machine.contents()).toEqual({ keys, revision, compactRevision: revision });
});

test.each([
  ['requested', { bumpRevisions: revisionMax - survivorRevision + 1 }, 0],
  ['default', {}, revisionMax / 1000],
])('a recovery refuses a %s revision jump that overflows, and changes nothing', async (_, options, ageMs) => {
  const machine = await new OfflineMachine().survivor(keys);
  machine.wallMs = writtenAtMs + ageMs;
  const before = await machine.done(inspectStorage(machine.storage()));
  const refusal = { code: 'ERR_INVALID_ARGUMENT', argument: 'bumpRevisions' };
  await expect(machine.done(machine.recover(options))).rejects.toMatchObject(refusal);
  expect(await machine.done(inspectStorage(machine.storage()))).toEqual(before);
});

test.each([1, 2, 3, 4, 5, 6, 7, 8])(
  'with correct clocks, each restore or recovery starts above all earlier histories (seed %i)',
  async (seed) => {
    const random = new SeededRandom(seed);
    const machines = [await new OfflineMachine().survivor(keys), await new OfflineMachine().survivor(keys - 2)];
    let nowMs = writtenAtMs;
    let highest = survivorRevision;
    for (let step = 0; step < 8; step++) {
      const source = random.pick(machines);
      // The smallest jump can take a history up to 1,000 s ahead of the clock.
      const isAhead = highest > clockRevision(nowMs);
      const waitedMs = random.pick(isAhead ? [3_600_000, yearMs] : [1, 1000, 60_000, 3_600_000, yearMs]);
      source.wallMs = nowMs += waitedMs;
      let revision: number;
      if (random.chance(0.5)) {
        ({ revision } = await source.done(source.recover()));
      } else {
        const target = new OfflineMachine(seed + step);
        target.wallMs = nowMs;
        ({ revision } = await target.done(target.restore((await source.done(source.backUp())).backup)));
        machines.push(target);
      }
      // Meanwhile the last history may have issued 500 revisions per ms.
      expect(revision, `step ${step}`).toBeGreaterThan(highest + 500 * waitedMs);
      highest = revision;
    }
  },
);

test('after a recovery with a clock that was a year ahead, each restore starts above the one before', async () => {
  const machine = await new OfflineMachine().survivor(keys);
  machine.wallMs = writtenAtMs + yearMs;
  const { revision } = await machine.done(machine.recover());
  machine.wallMs = writtenAtMs;
  const { backup } = await machine.done(machine.backUp());
  for (const ageMs of [60_000, 120_000]) {
    const target = new OfflineMachine();
    target.wallMs = writtenAtMs + ageMs;
    expect((await target.done(target.restore(backup))).revision).toBe(revision + 1_000_000_000 + 1000 * ageMs);
  }
});
