import type { CoterieError } from '@coterie/errors';
import type { WaitingCall } from '@coterie/kv';
import { expect, it } from 'vitest';
import { HangWatchdog, watchdogTickMs } from '../../src/thread/hang-watchdog.js';

/** A watchdog with one waiting write. `run` returns the write's error, if it was given up. */
function world(timeoutMs: number | undefined) {
  const time = { now: 0 };
  const ping = () => new Promise(() => undefined);
  const watchdog = new HangWatchdog({ requestTimeoutMs: 2_000, now: () => time.now, ping });
  const call: WaitingCall = { method: 'write', write: true, signal: undefined, timeoutMs, sinceMs: 0 };
  let error: CoterieError | undefined;
  watchdog.watch({ giveUp: (why) => void (error ??= why(call)) });
  const run = (ms: number, responsive = false) => {
    for (const end = time.now + ms; time.now < end; time.now += watchdogTickMs) {
      if (responsive) watchdog.heard();
      watchdog.tick();
    }
    return error?.code;
  };
  return { time, run };
}

it('the watchdog times out an overdue call only after the worker stops responding', () => {
  const { run } = world(100);
  expect([run(5_000, true), run(400), run(400)]).toEqual([undefined, undefined, 'ERR_TIMEOUT']);
});

it('the watchdog fails a call with the default timeout only after the worker was silent for that long', () => {
  const { run } = world(undefined);
  expect([run(5_000, true), run(1_900), run(400)]).toEqual([undefined, undefined, 'ERR_TIMEOUT']);
});

it("the watchdog does not count time in which the application's thread was blocked as a worker hang", () => {
  const { time, run } = world(100);
  run(200);
  time.now += 60_000;
  expect(run(watchdogTickMs)).toBeUndefined();
});
