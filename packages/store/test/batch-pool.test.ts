import { createRequire } from 'node:module';
import { SeededRandom } from '@coterie/raft/testing';
import { temporaryPaths } from '@coterie/test-support/temporary-paths';
import { expect, onTestFinished, test, vi } from 'vitest';
import { completion } from '../src/completion.js';
import { classicOrderedStores } from '../src/level/classic-ordered-store.js';
import type { OrderedBatch } from '../src/ordered/ordered-store.js';
import { SyncedBatches } from '../src/ordered/synced-batches.js';
import { bytes, text } from './fixture.js';

const fresh = temporaryPaths();
const binding = createRequire(import.meta.url)('classic-level/binding') as { batch_write(native: object): unknown };

async function open() {
  const store = await classicOrderedStores.open(fresh());
  onTestFinished(() => completion<undefined>((done) => store.close(done)));
  return store;
}

test('a write of many batches reuses one native LevelDB batch, so its native memory does not grow', async () => {
  const write = vi.spyOn(binding, 'batch_write');
  onTestFinished(() => write.mockRestore());
  const batches = new SyncedBatches(await open(), 1);
  for (let at = 0; at < 20; at++) await batches.put(`key-${at}`, bytes('value'));
  expect(write).toHaveBeenCalledTimes(20);
  expect(new Set(write.mock.calls.map(([native]) => native)).size).toBe(1);
});

test('a batch that is retried after an I/O error keeps its changes if another batch begins meanwhile', async () => {
  const store = await open();
  const write = vi.spyOn(binding, 'batch_write').mockRejectedValueOnce(new Error('IO error: Too many open files'));
  onTestFinished(() => write.mockRestore());
  store.retryWith!((attempt) => {
    store.batch().discard();
    return attempt();
  });
  await new SyncedBatches(store, 1).put('key', bytes('value'));
  expect(write).toHaveBeenCalledTimes(2);
  expect(text(store.getSync('key', undefined))).toBe('value');
});

test.each([1, 2, 3])(
  'overlapping batches write only their own changes, also across reopenings: seed %i',
  async (seed) => {
    const random = new SeededRandom(seed);
    const keys = Array.from({ length: 8 }, (_, at) => `key-${at}`);
    const stores = [await open(), await open()].map((store) => ({
      store,
      model: new Map<string, string | undefined>(),
    }));
    for (let round = 0; round < 60; round++) {
      const { store, model } = random.pick(stores);
      const filling: { batch: OrderedBatch; changes: typeof model }[] = [];
      const writes: Promise<unknown>[] = [];
      for (let step = 0; step < 20 || filling.length > 0; step++) {
        if (filling.length === 0 || random.nextInt(8) === 0) filling.push({ batch: store.batch(), changes: new Map() });
        const at = random.nextInt(filling.length);
        const [{ batch, changes }, key] = [filling[at]!, random.pick(keys)];
        const action = random.pick(['put', 'put', 'delete', 'wait', 'write', 'write', 'discard']);
        if (action === 'put' || action === 'delete') {
          const value = action === 'put' ? `${round}/${step}` : undefined;
          if (value === undefined) batch.delete(key);
          else batch.put(key, bytes(value));
          changes.set(key, value);
        } else if (action === 'wait') {
          await writes.shift();
        } else {
          filling.splice(at, 1);
          if (action === 'discard') batch.discard();
          else writes.push(completion((done) => batch.write({ sync: false }, done)));
          if (action === 'write') for (const change of changes) model.set(...change);
        }
      }
      await Promise.all(writes);
      if (round % 10 === 5) await store.trimJournals!(-Infinity, async () => true);
      expect(keys.map((key) => text(store.getSync(key, undefined)))).toEqual(keys.map((key) => model.get(key)));
    }
  },
);
