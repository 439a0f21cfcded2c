import { revisionMax } from '@coterie/kv/commands';
import { expect, test } from 'vitest';
import { inspectStorage } from '../../src/offline/recover-storage.js';
import { OfflineMachine, writtenAtMs } from './offline-machine.js';

const keys = 5;
/** An empty store is at revision 1. */
const survivorRevision = 1 + keys;

test.each([
  ['grows with the time since the last write', 60_000, undefined, 1_060_000_000],
  ['is the minimum, one billion, if the clock is behind the last write', -60_000, undefined, 1_000_000_000],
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

test('the later an offline backup of the same directory is taken, the higher its restored revision', async () => {
  const machine = await new OfflineMachine().survivor(keys);
  for (const ageMs of [60_000, 120_000]) {
    const target = new OfflineMachine();
    target.wallMs = machine.wallMs = writtenAtMs + ageMs;
    const { backup } = await machine.done(machine.backUp());
    expect((await target.done(target.restore(backup))).revision).toBe(survivorRevision + 1_000_000_000 + 1000 * ageMs);
  }
});
