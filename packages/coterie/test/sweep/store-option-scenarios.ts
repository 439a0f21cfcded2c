import { promisify } from 'node:util';
import { CoterieStore } from '../../src/express-session.js';
import { CoterieRateLimitStore } from '../../src/rate-limit.js';
import type { App } from './app.js';
import type { Scenarios } from './run.js';

const slack = 2;
const limit = 6;

function sessionsOf({ kv }: App) {
  const store = new CoterieStore(kv, { touchAfterMs: 60_000 });
  return {
    set: (id: string, value: string) => promisify(store.set.bind(store))(id, { cookie: {}, ...{ value } }),
    get: async (id: string) => ((await promisify(store.get.bind(store))(id)) as { value: string } | null)?.value,
    destroy: promisify(store.destroy.bind(store)),
  };
}

/** The options with which a request waits for no commit. */
export const storeOptionScenarios: Scenarios = {
  async 'CoterieStore: touchAfterMs'(run) {
    const { a, b } = run;
    const store = sessionsOf(a);
    const [, destroyed, written, read] = await Promise.all([
      a.try(() => store.set('ended', 'old')),
      a.try(async () => [await store.destroy('ended')]),
      a.try(async () => [await store.set('kept', 'new')]),
      a.try(async () => [await store.get('kept')]),
    ]);
    run.check(!written || !read || read[0] === 'new', 'a read sees the earlier write');
    run.check(run.fault !== 'store close' || (!!destroyed && !!written), 'closing completes the writes');
    return async () => {
      run.check(!destroyed || (await sessionsOf(b).get('ended')) === undefined, 'a save undoes no later logout');
      run.check(!written || (await sessionsOf(b).get('kept')) === 'new', 'an acknowledged write is stored');
      if (!a.isClosing) await store.set('kept', 'last');
    };
  },

  async 'CoterieRateLimitStore: slack'(run) {
    const hits = { sent: 0, answered: 0, admitted: 0 };
    const stores = await run.both(async (app) => {
      const store = new CoterieRateLimitStore(app.kv, { prefix: 'rate-limit/', slack });
      store.init({ windowMs: 14_000, limit });
      for (const pauseMs of [250, 1, 1, 250, 1, 250]) {
        hits.sent++;
        const hit = await app.try(() => store.increment('k'));
        if (hit !== undefined) hits.answered++;
        if (hit !== undefined && hit.totalHits <= limit) hits.admitted++;
        await run.sleep(pauseMs);
      }
      return store;
    });
    return async () => {
      const stored = (await stores[1]!.get('k'))!.totalHits;
      const mayLose = run.fault !== undefined && run.fault !== 'store close';
      run.check(hits.admitted <= limit + 2 * slack, 'each process adds at most its slack');
      run.check(stored <= hits.sent, 'no hit is counted twice');
      run.check(stored >= hits.answered - (mayLose ? slack : 0), 'only a failure loses hits, and at most the slack');
      // The store keeps a timer and a close hook until its windows have ended.
      await run.sleep(14_000);
    };
  },
};
