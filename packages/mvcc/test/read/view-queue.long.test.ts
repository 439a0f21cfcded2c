import { CoterieError } from '@coterie/errors';
import { expect, test } from 'vitest';
import { openStore } from '../../src/local/open-store.js';
import { ViewQueue } from '../../src/read/view-queue.js';

test('30,000 concurrent range reads all succeed, and so do 30,000 gets at an earlier revision', async () => {
  await using store = await openStore({ dir: ':memory:' });
  const { revision } = await store.put('a', '1');
  await store.put('a', '2');
  const ranges = await Promise.all(Array.from({ length: 30_000 }, () => store.range({ prefix: 'a' })));
  expect(new Set(ranges.map(({ entries }) => entries[0]?.value))).toEqual(new Set(['2']));
  const former = await Promise.all(Array.from({ length: 30_000 }, () => store.get('a', { revision })));
  expect(new Set(former.map((entry) => entry?.value))).toEqual(new Set(['1']));
});

test('reads queue in order, are refused when the queue is full, and fail when it closes', async () => {
  const line = new ViewQueue();
  const begun: number[] = [];
  const ends: (() => void)[] = [];
  const read = (at: number) => (): Promise<void> => {
    begun.push(at);
    return new Promise((resolve) => ends.push(resolve));
  };
  const reads = Array.from({ length: 101_024 }, (_, at) => line.run(read(at)));
  expect(begun.length).toBe(1024);
  await expect(line.run(read(-1))).rejects.toMatchObject({ code: 'ERR_OVERLOADED' });
  for (const end of ends.splice(0, 2)) end();
  await Promise.all(reads.slice(0, 2));
  await new Promise(setImmediate);
  expect(begun.slice(1024)).toEqual([1024, 1025]);
  const settled = Promise.allSettled(reads);
  line.close(new CoterieError('ERR_CLOSED', { message: 'closed' }));
  for (const end of ends) end();
  const outcomes = (await settled).map(({ status }) => status);
  expect(outcomes.indexOf('rejected')).toBe(1026);
  expect(new Set(outcomes.slice(1026))).toEqual(new Set(['rejected']));
});
