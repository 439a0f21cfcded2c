import { expect, it } from 'vitest';
import { CoterieError } from '@coterie/errors';
import { Deadlines } from '../src/deadlines.js';

it('creates one error for calls of one kind that are aborted for the same reason', async () => {
  const deadlines = new Deadlines({ now: () => 0, setInterval: () => 0, clearInterval: () => undefined });
  const abort = (what: string, reason: Error): Promise<unknown> => {
    const controller = new AbortController();
    const call = deadlines.run(what, { signal: controller.signal }, 0, () => undefined);
    controller.abort(reason);
    return call.catch((error: unknown) => error);
  };
  const [closed, other] = [new Error('closed'), new Error('other')];
  expect(await abort('a get', closed)).toBe(await abort('a get', closed));
  expect(await abort('a range', closed)).toMatchObject({ code: 'ERR_ABORTED', message: 'a range was aborted' });
  expect(await abort('a range', other)).toMatchObject({ cause: other });
});

it('reuses one timer for consecutive calls, and clears it when idle or closed', async () => {
  const timers = new Set<() => void>();
  let created = 0;
  const clock = {
    now: () => 0,
    setInterval: (fn: () => void) => (created++, timers.add(fn), fn),
    clearInterval: (fn: unknown) => void timers.delete(fn as () => void),
  };
  const deadlines = new Deadlines(clock, true);
  const call = () => deadlines.race('a get', {}, 1_000, () => Promise.resolve());
  for (let calls = 0; calls < 3; calls++) await call();
  expect([created, timers.size]).toEqual([1, 1]);
  for (const sweep of timers) sweep();
  expect(timers.size).toBe(0);
  await call();
  deadlines.close(new CoterieError('ERR_CLOSED', { message: 'closed' }));
  expect([created, timers.size]).toEqual([2, 0]);
  await call();
  expect(timers.size).toBe(0);
});
