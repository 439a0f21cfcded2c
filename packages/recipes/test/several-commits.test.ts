// The outcome of an error describes the whole call, and not the request that has failed.
import { CoterieError } from '@coterie/errors';
import { clear, type Kv } from '@coterie/kv';
import { describe, expect, it } from 'vitest';
import { createCron, createQueue } from '../src/index.js';
import { upTo } from './queues/support.js';
import { threeProcesses } from './world.js';

const jobs = (count: number) => upTo(count).map((data) => ({ data }));

/** Each prepares the store, and returns the call. */
const calls: Record<string, (kv: Kv) => Promise<() => Promise<unknown>>> = {
  async clear(kv) {
    await createQueue(kv, { name: 'q' }).addBulk(jobs(1_001));
    const tooLarge = new CoterieError('ERR_TOO_LARGE', { message: 'injected', outcome: 'not-applied' });
    const remove = (range: { all?: true }) => (range.all ? Promise.reject(tooLarge) : kv.delete(range as never));
    return () => clear({ range: kv.range.bind(kv), delete: remove } as unknown as Kv, { all: true });
  },
  addBulk: async (kv) => () => createQueue(kv, { name: 'q' }).addBulk(jobs(1_001)),
  async drain(kv) {
    const queue = createQueue(kv, { name: 'q' });
    await queue.addBulk(jobs(101));
    return () => queue.drain();
  },
  'cron.remove': async (kv) => () => createCron(kv).remove('job'),
};

describe.each(Object.keys(calls))('%s', (name) => {
  it.each(['not-applied', 'applied'] as const)('tells what is true if any request fails as %s', async (outcome) => {
    for (let failing = 0; ; failing++) {
      const { world, a, b } = threeProcesses({ timesRecipes: true });
      const call = await calls[name]!(a.kv);
      const revision = async () => (await b.kv.range({ prefix: 'none' })).revision;
      const before = await revision();
      const { engine } = world;
      const [write, range] = [engine.write.bind(engine), engine.range.bind(engine)];
      let requests = 0;
      let hasFailedAs: string | undefined;
      const fail = (as?: typeof outcome) => {
        hasFailedAs = as;
        return Promise.reject(new CoterieError('ERR_OVERLOADED', { message: 'injected', ...(as && { outcome: as }) }));
      };
      engine.write = (...args) => (requests++ === failing ? fail(outcome) : write(...args));
      engine.range = (...args) => (requests++ === failing ? fail() : range(...args));
      const error = await call().then(
        () => undefined,
        (thrown: unknown) => thrown as CoterieError,
      );
      if (error === undefined) {
        expect(failing).toBeGreaterThan(1);
        return;
      }
      const isPartial = hasFailedAs === 'applied' || (await revision()) > before;
      expect([failing, error.code, error.outcome === 'unknown']).toEqual([failing, 'ERR_OVERLOADED', isPartial]);
    }
  });
});
