import { expect, it } from 'vitest';
import { openStore, type CoterieError } from '../../src/index.js';
import { temporaryPaths } from '@coterie/test-support/temporary-paths';

const fresh = temporaryPaths();
// Five times what one session may have open.
const count = 20_000;
const all = async (write: (at: number) => Promise<unknown>): Promise<void> => {
  await Promise.all(Array.from({ length: count }, (_, at) => write(at)));
};

it('a burst far above the limit on pending writes is applied completely, in call order', async () => {
  await using store = await openStore({ dir: fresh() });
  const { put, delete: remove } = store.op;
  await all((at) => store.put(`k/${at % 1000}`, `${at}`));
  const { entries } = await store.range({ prefix: 'k/' });
  expect(new Set(entries.map(({ key, value }) => Number(value) - Number(key.slice(2))))).toEqual(
    new Set([count - 1000]),
  );
  await all((at) => store.txn({ success: [put(`t/${at}`, 'v'.repeat(500)), remove(`k/${at % 1000}`)] }));
  expect(await store.range({ all: true }, { countOnly: true })).toMatchObject({ count });
  await all((at) => store.delete(`t/${at}`));
  expect(await store.range({ all: true }, { countOnly: true })).toMatchObject({ count: 0 });
});

it('writes that are queued when the store closes report outcomes that match the stored data', async () => {
  const dir = fresh();
  const store = await openStore({ dir, closeTimeoutMs: 200 });
  const outcomes = new Map<number, string | undefined>();
  const writes = all((at) =>
    store.put(`k/${at}`, 'v'.repeat(1000)).then(
      () => outcomes.set(at, 'applied'),
      (error: unknown) => outcomes.set(at, (error as CoterieError).outcome),
    ),
  );
  await store.close();
  await writes;
  await using again = await openStore({ dir });
  const there = new Set<string>();
  for await (const { key } of again.iterate({ all: true })) there.add(key);
  const wrong = [...outcomes].filter(
    ([at, outcome]) => outcome !== 'unknown' && there.has(`k/${at}`) !== (outcome === 'applied'),
  );
  expect([outcomes.size, wrong]).toEqual([count, []]);
});
