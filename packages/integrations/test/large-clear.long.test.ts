import { expect, test } from 'vitest';
import { KeyvCoterie } from 'coterie/keyv';
import { openStore } from 'coterie/mvcc';

test('an adapter keeps a value that is set during a clear of several slices', async () => {
  const kv = await openStore({ dir: ':memory:' });
  const store = new KeyvCoterie(kv);
  for (let from = 0; from < 10_100; from += 100)
    await kv.txn({ success: Array.from({ length: 100 }, (_, at) => kv.op.put(`keyv//${from + at}`, '')) });
  await Promise.all([store.clear(), store.set('9', 'kept')]);
  expect(await store.getMany(['8', '9'])).toEqual([undefined, 'kept']);
  await kv.close();
});
