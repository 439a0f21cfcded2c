import { expect, test } from 'vitest';
import { WindowPacer } from '../src/window-pacer.js';

const KiB = 1024;

/** Each round sends a whole window as one command. */
function session() {
  const pacer = new WindowPacer(Infinity);
  let clockMs = 0;
  function wait(ms: number, bytes = 0, tickMs = 25) {
    for (let left = ms; left > 0; left -= tickMs) pacer.tick((clockMs += tickMs), bytes);
    return Math.round(pacer.limitBytes / KiB);
  }
  function round(ms: number, { bytes = pacer.limitBytes, tickMs = 25 } = {}) {
    const flight = pacer.issued(bytes, undefined);
    wait(ms, bytes, tickMs);
    pacer.settled(flight, bytes, 0);
    return wait(0);
  }
  const rounds = (length: number, ms: number, options = {}) => Array.from({ length }, () => round(ms, options));
  return { pacer, wait, round, rounds };
}

test('a window doubles up to its limit, and an idle session keeps 1 MiB of it', () => {
  const { rounds, wait } = session();
  expect(rounds(7, 100)).toEqual([256, 512, 1024, 2048, 4096, 8192, 8192]);
  expect([wait(400), wait(60_000)]).toEqual([8192, 1024]);
});

test('a slow round trip shrinks the window to what was delivered in time, unless the write was small', () => {
  const { round, rounds } = session();
  rounds(4, 100);
  expect([round(1_000), round(500), round(5_000, { bytes: 100 }), round(60_000)]).toEqual([1024, 1024, 1024, 128]);
});

test('the window does not grow while it is not used', () => {
  expect(session().rounds(3, 25, { bytes: 200 * KiB })).toEqual([400, 400, 400]);
});

test.each(['a pause', 'a small write'])('the shortest round trip is forgotten after %s', (between) => {
  const { round, wait } = session();
  round(25);
  if (between === 'a pause') wait(1_000);
  else round(1_000, { bytes: 100 });
  expect(round(1_000)).toBe(384);
});

test('queueing delay from other sessions is not mistaken for network latency', () => {
  expect(session().rounds(3, 1_500)).toEqual([128, 128, 128]);
});

test('a blocked event loop is not mistaken for congestion', () => {
  expect(session().rounds(3, 900, { tickMs: 300 })).toEqual([256, 512, 1024]);
  expect(session().rounds(3, 3_000, { tickMs: 1_000 })).toEqual([235, 430, 789]);
  expect(session().rounds(3, 6_000, { tickMs: 2_000 })).toEqual([235, 430, 789]);
});

test('a queue narrows the window even if the event loop is blocked, so that a renewal behind it is in time', () => {
  const { round, rounds } = session();
  expect(rounds(4, 1_000, { tickMs: 1_000 }).at(-1)).toBe(2048);
  expect(round(5_000, { tickMs: 1_000 })).toBe(1434);
});

test('after a loss the window is halved, and grows slowly', () => {
  const { pacer, rounds } = session();
  rounds(5, 100);
  pacer.lost(pacer.limitBytes);
  expect(rounds(3, 100)).toEqual([2176, 2304, 2432]);
});

test('a write is admitted if half of it fits into the window, or if little is in flight', () => {
  const { pacer, round } = session();
  expect(round(100)).toBe(256);
  expect(pacer.admits(200 * KiB, 100 * KiB)).toBe(true);
  expect(pacer.admits(200 * KiB, 200 * KiB)).toBe(false);
  expect(pacer.admits(KiB, 1000 * KiB)).toBe(true);
});
