import { setTimeout as sleep } from 'node:timers/promises';
import { describe, expect, it } from 'vitest';
import { clearTimeout, setInterval, setTimeout, startInterval, timeoutSignal, timerMsMax } from '../src/index.js';

const dayMs = 86_400_000;

/** The times at which an interval fires within `steps` steps of the underlying timer. */
function firesAt(ms: number, steps: number): number[] {
  const times: number[] = [];
  let nowMs = 0;
  const timer = startInterval(
    (step, stepMs) => ({ step, stepMs }),
    () => times.push(nowMs),
    ms,
  );
  expect(timer.stepMs).toBeLessThanOrEqual(timerMsMax);
  for (let step = 0; step < steps; step++) {
    nowMs += timer.stepMs;
    timer.step();
  }
  return times;
}

describe('timers of any duration', () => {
  it('fire on time', () => {
    expect(firesAt(timerMsMax, 2)).toEqual([timerMsMax, 2 * timerMsMax]);
    expect(firesAt(2 ** 31, 3)).toEqual([2 ** 31]);
    expect(firesAt(30 * dayMs, 4)).toEqual([30 * dayMs, 60 * dayMs]);
    expect(firesAt(365 * dayMs, 20)).toEqual([365 * dayMs]);
  });

  it.each([Number.MAX_SAFE_INTEGER, Number.MAX_VALUE, Infinity])('do not fire for %d ms', (ms) => {
    expect(firesAt(ms, 100)).toEqual([]);
  });

  it.each([2 ** 31, 2 ** 32, Infinity])('do not overflow the timer of Node.js at %d ms', async (ms) => {
    let fired = 0;
    const timers = [setTimeout(() => fired++, ms), setInterval(() => fired++, ms)];
    const signal = timeoutSignal(ms);
    await sleep(10);
    for (const timer of timers) clearTimeout(timer);
    expect([fired, signal.aborted]).toEqual([0, false]);
  });

  it('abort a signal after a fraction of a millisecond', async () => {
    const signal = timeoutSignal(0.5);
    await expect.poll(() => signal.aborted, { timeout: 20_000 }).toBe(true);
  });
});
