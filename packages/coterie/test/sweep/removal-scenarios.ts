import { createCron, createLocks, createTopics } from '../../src/index.js';
import { session, type App } from './app.js';
import type { Scenarios } from './run.js';

/** Process `a` removes locks, jobs and messages. */
export const removalScenarios: Scenarios = {
  async 'createLocks: a forced release'(run) {
    const { a, b } = run;
    const lock = (await b.open(() => createLocks(b.kv, session).mutex('m').acquire()))!;
    await a.persist(() => createLocks(a.kv, session).release({ name: 'm', token: lock.token }));
    return () => run.eventually('the holder loses the lock', () => a.isClosing || lock.signal.aborted);
  },

  async 'createCron: a removal'(run) {
    const { a, b } = run;
    let runs = 0;
    await b.open(() => createCron(b.kv, session).schedule('often', '* * * * * *', () => runs++));
    await run.sleep(700);
    await a.persist(() => createCron(a.kv, session).remove('often'));
    return async () => {
      await run.sleep(200);
      const before = runs;
      await run.sleep(2_000);
      run.check(a.isClosing || runs === before, 'a removed job does not run');
    };
  },

  async 'createTopics: retention'(run) {
    const { a, b, randomBytes } = run;
    const topic = ({ kv }: App) => createTopics(kv, { randomBytes }).topic<number>('t', { retention: { count: 1 } });
    for (const n of [1, 2]) await a.try(() => topic(a).publish(n));
    await run.sleep(5_500);
    return async () => {
      await topic(run.open[0]!).publish(3);
      await run.eventually('only the newest message is retained', async () => {
        await using messages = topic(b).subscribe({ from: 'earliest' });
        return (await messages.next()).value?.data === 3;
      });
    };
  },
};
