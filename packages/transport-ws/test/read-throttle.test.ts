import { setImmediate as nextTurn } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { ReadThrottle } from '../src/connection/read-throttle.js';

function connection(): { calls: string[]; handle: (bytes: number, ms: number) => void } {
  const calls: string[] = [];
  let now = 0;
  const share = new ReadThrottle({ pause: () => calls.push('pause'), resume: () => calls.push('resume') }, () => now);
  const handle = (bytes: number, ms: number): void => {
    share.begin(bytes);
    now += ms;
    share.end();
  };
  return { calls, handle };
}

test('large messages that use up the read budget pause reading until the next event-loop iteration', async () => {
  const { calls, handle } = connection();
  for (let turn = 0; turn < 2; turn++) {
    handle(100_000, 1);
    expect(calls).toEqual([]);
    handle(100_000, 1);
    // Data that was already read is still delivered.
    handle(100, 1);
    expect(calls).toEqual(['pause']);
    await nextTurn();
    expect(calls.splice(0)).toEqual(['pause', 'resume']);
  }
});

test("the read budget grows with the length of a busy application's event-loop iterations", async () => {
  const { calls, handle } = connection();
  handle(100_000, 2);
  await nextTurn();
  handle(0, 98);
  handle(100_000, 24);
  expect(calls).toEqual(['pause', 'resume']);
  handle(100_000, 1);
  expect(calls).toEqual(['pause', 'resume', 'pause']);
});

test('small messages alone never pause reading', async () => {
  const { calls, handle } = connection();
  for (let n = 0; n < 10; n++) handle(1_000, 5);
  await nextTurn();
  expect(calls).toEqual([]);
});
