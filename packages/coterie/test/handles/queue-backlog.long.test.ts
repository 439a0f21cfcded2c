import { expect, test } from 'vitest';
import { connect, createQueue } from '../../src/index.js';
import { kinds, Site } from './handles.js';

const empty = { waiting: 0, delayed: 0, active: 0, failed: 0 };

test.each(kinds)('a %s lists, counts and drains jobs, in call order', async (kind) => {
  await using site = await Site.of(1);
  const kv = await site.open(kind);
  const queue = createQueue<number>(kv.namespace('shop/'), { name: 'q' });
  await queue.addBulk(Array.from({ length: 2_100 }, (_, data) => ({ data, id: `job-${data}`, priority: data % 2 })));
  const [first] = await queue.list('waiting', { limit: 1 });
  expect(await queue.list('waiting', { limit: 2, after: first!.cursor })).toMatchObject([{ data: 2 }, { data: 4 }]);
  expect(await queue.counts({ limit: 1_500 })).toEqual({ ...empty, waiting: 1_500 });
  const [, removed] = await Promise.all([queue.add(-1), queue.drain(), queue.add(-2)]);
  expect([removed, await queue.list('waiting')]).toMatchObject([2_101, [{ data: -2 }]]);
  expect((await kv.range({ prefix: 'shop/' }, { countOnly: true })).count).toBe(1);
});

test('a client lists and drains more jobs of the largest size than fit in one revision', async () => {
  await using site = await Site.of(1);
  const queue = createQueue<string>(await site.open('client'), { name: 'q' });
  const data = 'x'.repeat(256 * 1024 - 2);
  await queue.addBulk(Array.from({ length: 300 }, () => ({ data })));
  const timeoutMs = 60_000;
  expect((await queue.list('waiting', { limit: 200, timeoutMs })).length).toBe(200);
  expect([await queue.drain({ timeoutMs }), await queue.counts()]).toEqual([300, empty]);
});

test('a client needs the role read to list and count, and write to drain, on this queue only', async () => {
  await using site = await Site.of(1);
  const secret = 'the secret of both clients';
  const account = (role: string) => ({ secret: `${secret} ${role}`, roles: { '~recipes/queue/q/': role } });
  const clients = { read: account('read'), write: account('write') };
  await site.other(0, { clients });
  const open = async (name: keyof typeof clients) => {
    const cluster = { id: 'handles', secret: clients[name].secret };
    return createQueue(site.keep(await connect({ name, urls: Object.values(site.peers), cluster })), { name: 'q' });
  };
  const [reader, writer] = [await open('read'), await open('write')];
  const denied = { code: 'ERR_PERMISSION', outcome: 'not-applied' };
  // With no job to remove, a drain changes no key, and so needs no more than the role read.
  expect([await reader.drain(), await reader.drain({ delayed: true })]).toEqual([0, 0]);
  await writer.add(2, { id: 'later', delayMs: 3_600_000 });
  expect(await reader.drain()).toBe(0);
  await expect(reader.drain({ delayed: true })).rejects.toMatchObject(denied);
  await writer.add(1, { id: 'x' });
  for (const delayed of [false, true]) await expect(reader.drain({ delayed })).rejects.toMatchObject(denied);
  expect([await reader.list('waiting'), await reader.counts({ limit: 5 })]).toMatchObject([
    [{ id: 'x' }],
    { waiting: 1, delayed: 1 },
  ]);
  expect(await writer.drain({ delayed: true })).toBe(2);
});

test.each([9, 10])('a full store is drained at feature level %i, with lowered limits', async (featureLevelMax) => {
  await using site = await Site.of(1);
  const kv = await site.open('peer', { featureLevelMax, limits: { txnOps: 16, rangeEntries: 10 }, logger: false });
  const queue = createQueue<number>(kv, { name: 'q', resultRetentionMs: 60_000 });
  for (let data = 0; data < 40; data++) await queue.add(data, { delayMs: (data % 2) * 3_600_000 });
  await kv.quotas.set({ bytes: 1 });
  expect(await queue.counts({ limit: 15 })).toEqual({ ...empty, waiting: 15, delayed: 15 });
  expect(await queue.list('delayed')).toHaveLength(20);
  expect(await queue.drain({ delayed: true })).toBe(40);
  expect((await kv.range({ prefix: '~recipes/' })).entries).toEqual([]);
});
