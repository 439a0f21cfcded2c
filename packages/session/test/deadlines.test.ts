import { expect, it } from 'vitest';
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
