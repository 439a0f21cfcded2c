import { systemClock } from '@coterie/kv';
import { placeOfJob } from '@coterie/recipes/layout';
import { openPeer, type Peer } from 'coterie';
import { expect, onTestFinished, test, vi } from 'vitest';
import { planBackups, startBackups } from '../src/parts.js';
import { inMemory } from './in-memory.js';
import { ManualClock } from './manual-clock.js';

// The product keeps the `Date.now` that it finds when it is loaded.
const wall = vi.hoisted(() => {
  const state = { nowMs: 0 };
  vi.resetModules();
  vi.spyOn(Date, 'now').mockImplementation(() => state.nowMs);
  return state;
});
// Leases would take each step of the wall clock for a system suspend, and end.
delete systemClock.wallNow;

const minuteMs = 60_000;
const hourMs = 60 * minuteMs;
const startMs = new Date(2030, 0, 1, 12, 20).getTime();
const aheadMs = new Date(2030, 0, 31, 12).getTime();
const schedule = '0 * * * *';
const statusKey = '~recipes/backups/status';

/** What a process leaves in the store that runs the job at this time of its own clock. */
async function recordRun(peer: Peer, atMs: number, status: object = { lastMs: atMs }): Promise<void> {
  const kv = peer.withEncoding<object>({ value: 'json' });
  await kv.update(placeOfJob('coterie-backups').stateKey, (state) => ({ ...state, last: atMs }));
  await kv.put(statusKey, { dueMs: atMs + hourMs, ...status });
}

/** Two schedules stand for two processes, whose clocks agree. */
async function setUp(onPut: () => unknown = () => undefined) {
  wall.nowMs = startMs;
  const peer = await openPeer({ name: 'a', dataDir: ':memory:', cluster: { id: 'shop', solo: true }, logger: false });
  onTestFinished(() => peer.close());
  const taken: string[] = [];
  const to = inMemory(() => {
    onPut();
    taken.push(new Date(wall.nowMs).toTimeString().slice(0, 5));
  });
  const clocks = [new ManualClock(), new ManualClock()];
  for (const clock of clocks) await startBackups(peer, await planBackups({ to, schedule }), clock);
  async function pass(ms: number): Promise<void> {
    for (const endMs = wall.nowMs + ms; wall.nowMs < endMs;) {
      wall.nowMs += 10 * minuteMs;
      for (const clock of clocks) clock.advance(10 * minuteMs);
      // A schedule is idle when it sleeps. The only other timer is the watchdog's, which is shorter.
      await expect
        .poll(() => clocks.every((clock) => clock.hasTimerOf(minuteMs)), { interval: 1, timeout: 30_000 })
        .toBe(true);
    }
  }
  return { peer, taken, pass };
}

test.each([
  ['took a backup', { lastMs: aheadMs }, ['13:40', '14:00', '15:00']],
  ['only started', {}, ['13:00', '14:00', '15:00']],
  ['failed', { lastMs: startMs, failedMs: aheadMs }, ['13:00', '14:00', '15:00']],
])('backups go on, once per scheduled time, after a process whose clock was ahead %s', async (_, status, times) => {
  const { peer, taken, pass } = await setUp();
  await recordRun(peer, aheadMs, status);
  await pass(3 * hourMs);
  expect(taken).toEqual(times);
  expect((await peer.get(placeOfJob('coterie-backups').stateKey))!.value).toContain(`"last":${aheadMs}`);
});

test('processes whose clocks are behind add no backup to those of the others', async () => {
  const { peer, taken, pass } = await setUp();
  for (let hour = 0; hour < 4; hour++) {
    await recordRun(peer, aheadMs + hour * hourMs);
    await pass(hourMs);
  }
  expect(taken).toEqual([]);
});

test('backups that fail after a clock was ahead become overdue', async () => {
  const { peer, pass } = await setUp(() => {
    throw new Error('no route');
  });
  await recordRun(peer, aheadMs);
  await pass(2 * hourMs);
  expect(JSON.parse((await peer.get(statusKey))!.value).dueMs).toBeLessThan(wall.nowMs);
});
