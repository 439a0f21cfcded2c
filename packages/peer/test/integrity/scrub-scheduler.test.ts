import { setImmediate as nextIteration } from 'node:timers/promises';
import type { ScrubStep } from '@coterie/mvcc';
import type { Clock, Random } from '@coterie/raft';
import { SeededRandom } from '@coterie/raft/testing';
import { expect, test } from 'vitest';
import { ScrubScheduler } from '../../src/integrity/scrub-scheduler.js';
import { defaultScrubOptions } from '../../src/options/peer-limits.js';

const hourMs = 3_600_000;
const tickMs = hourMs / 12;
const keySlices = 300;
const slices = 400;

/** Runs a member from its start to its stop. @returns its completed rounds, and how often it has read its data */
async function runMember(hours: number, random: Random): Promise<{ rounds: number; reads: number }> {
  let nowMs = 0;
  let read = 0;
  const scrub = async (): Promise<ScrubStep> => {
    const at = (read++ % slices) + 1;
    if (at <= keySlices) return { part: 'keys', bytes: 1, done: at, left: keySlices - at, roundEnded: false };
    return { part: 'history', bytes: 1, done: at - keySlices, left: slices - at, roundEnded: at === slices };
  };
  const clock = { now: () => nowMs } as Clock;
  const scheduler = new ScrubScheduler({ clock, random, scrub, busy: () => false }, defaultScrubOptions);
  while (nowMs < hours * hourMs) {
    nowMs += tickMs;
    scheduler.tick();
    await nextIteration();
  }
  return { rounds: scheduler.rounds, reads: read / slices };
}

test.each([
  { hours: 1, readsPerDayMax: 5 },
  { hours: 8, readsPerDayMax: 2.5 },
  { hours: 240, readsPerDayMax: 1.1 },
])('a member that restarts every $hours h completes about one scrub a day', async ({ hours, readsPerDayMax }) => {
  const random = new SeededRandom(hours);
  const days = 100;
  let rounds = 0;
  let reads = 0;
  for (let starts = 0; starts < (days * 24) / hours; starts++) {
    const run = await runMember(hours, random);
    rounds += run.rounds;
    reads += run.reads;
  }
  expect(rounds / days).toBeGreaterThan(0.75);
  expect(rounds / days).toBeLessThan(1.25);
  expect(reads / days).toBeLessThan(readsPerDayMax);
});
