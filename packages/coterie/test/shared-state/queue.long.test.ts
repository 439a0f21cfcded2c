import { freePorts } from '@coterie/examples/free-ports';
import { connect, createQueue, op, openPeer, restoreBackup } from 'coterie';
import { openStore } from 'coterie/mvcc';
import { createTestCluster } from 'coterie/testing';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { expect, onTestFinished, test } from 'vitest';

const patiently = { timeout: 30_000 };
const empty = { waiting: 0, delayed: 0, active: 0, failed: 0 };
const forever = () => new Promise(() => undefined);
const upTo = (count: number) => [...Array(count).keys()];

function folder(): string {
  const dir = fs.mkdtempSync(path.join(os.tmpdir(), 'coterie-queue-'));
  onTestFinished(() => fs.rmSync(dir, { recursive: true, force: true }));
  return dir;
}

test('members, an engine thread and a named client share a queue, and a reader cannot take jobs', async () => {
  const ports = await freePorts(3);
  const urls = ports.map((port) => `ws://127.0.0.1:${port}`);
  const peers = Object.fromEntries(urls.map((url, at) => ['abc'[at]!, url]));
  const cluster = { id: 'shop', secret: 'the secret of this cluster', peers };
  const clients = {
    shop: { secret: 'the secret of the shop', roles: { '~recipes/queue/q/': 'write', total: 'write' } },
    viewer: { secret: 'the secret of the viewer', roles: { '': 'read', other: 'write' } },
  } as const;
  const members = await Promise.all(
    ports.map((port, at) =>
      openPeer({ name: 'abc'[at]!, dataDir: ':memory:', listen: { port }, cluster, clients, thread: at === 0 }),
    ),
  );
  onTestFinished(async () => {
    for (const peer of members) await peer.close();
  });
  await using shop = await connect({ name: 'shop', urls, cluster: { id: 'shop', secret: clients.shop.secret } });
  await using viewer = await connect({ name: 'viewer', urls, cluster: { id: 'shop', secret: clients.viewer.secret } });

  await createQueue(shop, { name: 'q' }).addBulk(
    upTo(1_500).map((data) => ({ data, delayMs: data % 100 })),
    { timeoutMs: 30_000 },
  );
  const forbidden = createQueue(viewer, { name: 'q' });
  await expect(forbidden.add(1)).rejects.toMatchObject({ code: 'ERR_PERMISSION' });
  await expect(forbidden.process(forever).closed).rejects.toMatchObject({ code: 'ERR_PERMISSION' });
  for (const kv of [...members, shop])
    createQueue<number>(kv, { name: 'q' }).process((job) => job.complete({ success: [op.add('total', job.data)] }), {
      concurrency: 16,
    });
  await expect.poll(() => forbidden.counts(), patiently).toEqual(empty);
  expect((await shop.get('total'))?.value).toBe(String((1_499 * 1_500) / 2));
});

test('a worker takes as many of the largest jobs as its lease can return, and the rest as they end', async () => {
  await using store = await openStore({ dir: ':memory:' });
  const queue = createQueue(store, { name: 'q' });
  await queue.addBulk(upTo(160).map(() => ({ data: 'x'.repeat(256 * 1024 - 2) })));
  const waiting: (() => void)[] = [];
  queue.process(() => new Promise<void>((resolve) => waiting.push(resolve)), { concurrency: 200, ttlMs: 60_000 });
  await expect.poll(() => waiting.length, patiently).toBe(127);
  const finish = async () => (waiting.splice(0).map((resolve) => resolve()), queue.counts());
  await expect.poll(finish, patiently).toEqual(empty);
});

test('delayed and running jobs survive a restart and a restore', async () => {
  const dir = folder();
  const [file, first, second] = [path.join(dir, 'backup'), path.join(dir, 'first'), path.join(dir, 'second')];
  const cluster = { id: 'restored', solo: true } as const;
  {
    await using peer = await openPeer({ name: 'a', dataDir: first, cluster });
    const queue = createQueue(peer, { name: 'q' });
    await queue.addBulk([{ data: 'running' }, { data: 'waiting' }, { data: 'delayed', delayMs: 4_000 }]);
    queue.process(forever, { ttlMs: 2_000 });
    await expect.poll(() => queue.counts(), patiently).toMatchObject({ active: 1 });
    await peer.backup(fs.createWriteStream(file));
  }
  await restoreBackup(fs.createReadStream(file), { name: 'a', dataDir: second, cluster: { id: cluster.id } });
  for (const dataDir of [first, second]) {
    await using peer = await openPeer({ name: 'a', dataDir, cluster });
    const seen: unknown[] = [];
    createQueue(peer, { name: 'q' }).process(({ data }) => seen.push(data));
    await expect.poll(() => seen.toSorted(), patiently).toEqual(['delayed', 'running', 'waiting']);
  }
});

test('the test kit runs a job that is due in a day, and moves the job of a crashed peer', async () => {
  await using cluster = await createTestCluster();
  const [a, b] = cluster.peers;
  const seen: unknown[] = [];
  await createQueue(b, { name: 'q' }).add('x', { delayMs: 86_400_000 });
  createQueue(a, { name: 'q' }).process((job) => (seen.push(['a', job.attempt]), forever()));
  await cluster.advance(86_399_000);
  expect(seen).toEqual([]);
  await cluster.advance(2_000);
  createQueue(b, { name: 'q' }).process((job) => seen.push(['b', job.attempt]));
  await cluster.crash(a.status().name);
  await cluster.advance(15_000);
  expect(seen).toEqual([
    ['a', 1],
    ['b', 1],
  ]);
});
