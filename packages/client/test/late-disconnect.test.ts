import { CoterieError } from '@coterie/errors';
import { ProcessTime, VirtualTime } from '@coterie/raft/testing';
import { memberCapabilities } from '@coterie/session';
import { expect, test } from 'vitest';
import type { MemberLink } from '../src/ports.js';
import { RemoteEngine } from '../src/remote-engine.js';

const nothing = (): undefined => undefined;
const never = <T>(): Promise<T> => new Promise(nothing);

// Recipes take ERR_CLOSED to mean that the client itself is closed, and stop for good.
test('a read whose connection is lost just after its deadline fails with ERR_TIMEOUT, not ERR_CLOSED', async () => {
  const time = new VirtualTime();
  const { clock, turns } = new ProcessTime(time, () => false);
  const report = { name: 'a', state: 'ready', members: [], featureLevel: 9, leader: 'a', history: null };
  const pages = [[{ ...report, capabilities: memberCapabilities }]];
  const member = {
    news: () => ({ next: async () => pages.pop() ?? never(), close: nothing }),
    // Deadlines are checked every 10 ms, so this comes first.
    get: () =>
      new Promise((_, reject) => time.schedule(2, () => reject(new CoterieError('ERR_CLOSED', { message: 'lost' })))),
  };
  const link = { url: 'a', member: 'a', engine: member, closed: never(), close: nothing } as unknown as MemberLink;
  const logger = { debug: nothing, info: nothing, warn: nothing, error: nothing };
  const engine = new RemoteEngine(
    { clock, scheduler: turns, random: () => 0, lasting: nothing, logger, dial: () => Promise.resolve(link) },
    { urls: ['a'], requestTimeoutMs: 10_000, idleTimeoutMs: 300_000 },
  );
  const pass = async (ms: number): Promise<void> => {
    const until = time.now + ms;
    do await new Promise((resolve) => setImmediate(resolve));
    while (time.step(until));
  };
  void engine.pool.link('the first connection', {});
  await pass(103);
  const read = engine
    .get({ key: 'key', consistency: 'linearizable' }, { timeoutMs: 1 })
    .catch((error: unknown) => error);
  await pass(100);
  expect(await read).toMatchObject({ code: 'ERR_TIMEOUT', cause: { message: 'lost' } });
});
