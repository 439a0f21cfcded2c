import { freePort } from '@coterie/examples/free-ports';
import { connect, createCache, createRateLimiter, createTopics, openPeer, restoreBackup } from 'coterie';
import type { Kv, Peer, TopicSubscription } from 'coterie';
import { openStore } from 'coterie/mvcc';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from 'vitest';

const secret = 'the secret of this cluster';
const accounts = {
  shop: { secret: 'the secret of the shop', roles: { 'shop/~recipes/': 'write' } },
  viewer: { secret: 'the secret of the viewer', roles: { 'shop/': 'read' } },
} as const;
const patiently = { timeout: 20_000 };
/** A busy machine must not look like an outage. */
const timeoutMs = 30_000;

let peers: Peer[];
let urls: string[];

beforeAll(async () => {
  const ports = [await freePort(), await freePort(), await freePort()];
  urls = ports.map((port) => `ws://127.0.0.1:${port}`);
  const cluster = { id: 'shop', secret, peers: Object.fromEntries(urls.map((url, i) => ['abc'[i]!, url])) };
  peers = await Promise.all(
    ports.map((port, i) =>
      openPeer({ name: 'abc'[i]!, dataDir: ':memory:', listen: { port }, cluster, clients: accounts }),
    ),
  );
  await Promise.all(peers.map((peer) => peer.ready()));
});

afterAll(() => Promise.all(peers.map((peer) => peer.close())));

async function clientOf(name: keyof typeof accounts): Promise<Kv> {
  const client = await connect({ name, urls, cluster: { id: 'shop', secret: accounts[name].secret } });
  onTestFinished(() => client.close());
  return client.namespace('shop/');
}

async function receive<T>(subscription: TopicSubscription<T>, count: number): Promise<T[]> {
  const received: T[] = [];
  for await (const message of subscription) {
    await message.ack();
    if (received.push(message.data) === count) break;
  }
  return received;
}

async function storeTwice(): Promise<readonly [Kv, Kv]> {
  const store = await openStore({ dir: ':memory:' });
  onTestFinished(() => store.close());
  return [store, store];
}

test.each<[string, () => Promise<readonly [Kv, Kv]>]>([
  ['two peers', () => Promise.resolve([peers[0]!, peers[1]!])],
  ['a restricted client and a peer', async () => [await clientOf('shop'), peers[2]!.namespace('shop/')]],
  ['a single-process store', storeTwice],
])('the cache, the limiter and topics work between %s', async (name, open) => {
  const kvs = await open();
  let source = 1;
  const options = { name, load: () => source, l2: new Map<string, string>(), maxStaleMs: timeoutMs };
  const caches = kvs.map((kv) => createCache(kv, options));
  for (const cache of caches) await cache.ready();
  for (const change of [() => caches[0]!.invalidate('k'), () => caches[1]!.clear()]) {
    for (const cache of caches) expect(await cache.get('k')).toBe(source);
    source++;
    const { revision } = await change();
    await vi.waitUntil(() => caches.every((cache) => cache.revision >= revision), patiently);
  }
  for (const cache of caches) expect(await cache.get('k')).toBe(source);

  const limiters = kvs.map((kv) => createRateLimiter(kv, { name, rate: 10, perMs: 86_400_000, timeoutMs }));
  const remaining: (number | false)[] = [];
  for (let n = 0; n < 12; n++) remaining.push(await limiters[(n + 1) % 2]!.take('k').then((r) => r.ok && r.remaining));
  expect(remaining).toEqual([9, 8, 7, 6, 5, 4, 3, 2, 1, 0, false, false]);

  const [here, there] = kvs.map((kv) => createTopics(kv).topic<number>(name));
  const numbers = [...Array(30).keys()];
  const received = [receive(here!.subscribe(), 30), receive(there!.subscribe({ group: 'g' }), 30)];
  await Promise.all(numbers.map((n) => here!.publish(n)));
  expect(await Promise.all(received)).toEqual([numbers, numbers]);
});

test('a read-only client can read a cache and a topic, and gets ERR_PERMISSION for the rest', async () => {
  const kv = await clientOf('viewer');
  const forbidden = { code: 'ERR_PERMISSION' };
  const cache = createCache(kv, { name: 'read', load: () => 1, l2: new Map<string, string>() });
  await cache.ready();
  expect([await cache.get('k'), cache.size]).toEqual([1, 1]);
  await expect(cache.invalidate('k')).rejects.toMatchObject(forbidden);
  const limiter = createRateLimiter(kv, { name: 'read', rate: 1, onUnavailable: 'allow', timeoutMs });
  await expect(limiter.take('k')).rejects.toMatchObject(forbidden);
  const topic = createTopics(kv).topic('read');
  await expect(topic.subscribe({ group: 'g' }).next()).rejects.toMatchObject(forbidden);
  const subscription = topic.subscribe();
  await subscription.ready;
  await createTopics(peers[0]!.namespace('shop/')).topic('read').publish('hello');
  expect(await receive(subscription, 1)).toEqual(['hello']);
});

test('a subscription that starts during an outage gets the messages that its process publishes afterwards', async () => {
  const ports = { a: await freePort(), b: await freePort() };
  const cluster = { id: 'late', peers: { a: `ws://127.0.0.1:${ports.a}`, b: `ws://127.0.0.1:${ports.b}` } };
  const requestTimeoutMs = 500;
  await using a = await openPeer({
    name: 'a',
    dataDir: ':memory:',
    listen: { port: ports.a },
    cluster,
    requestTimeoutMs,
  });
  const topic = createTopics(a).topic<string>('t');
  const subscription = topic.subscribe();
  const early = topic.publish('early', { timeoutMs });
  await sleep(2 * requestTimeoutMs);
  await using b = await openPeer({ name: 'b', dataDir: ':memory:', listen: { port: ports.b }, cluster });
  await Promise.all([b.ready(), early, subscription.ready]);
  await topic.publish('late', { timeoutMs });
  expect(await receive(subscription, 1)).toEqual(['early']);
});

test('no process starves on a heavily contended rate limiter key', async () => {
  const kvs = [...peers.map((peer) => peer.namespace('shop/')), await clientOf('shop')];
  const counts = kvs.map(() => 0);
  const loops = kvs.map(async (kv, i) => {
    const limiter = createRateLimiter(kv, { name: 'hot', rate: 1_000_000, timeoutMs });
    const loop = async () => {
      for (; Math.min(...counts) < 200; counts[i]!++) expect((await limiter.take('k')).ok).toBe(true);
    };
    await Promise.all(Array.from({ length: 8 }, loop));
  });
  await Promise.all(loops);
});

test('after a restore, level 2 serves nothing that was invalidated since the backup, and groups resume', async () => {
  const folder = fs.mkdtempSync(path.join(os.tmpdir(), 'coterie-restore-'));
  onTestFinished(() => fs.rmSync(folder, { recursive: true, force: true }));
  const [file, dataDir] = [path.join(folder, 'backup'), path.join(folder, 'data')];
  const cluster = { id: 'restored', solo: true } as const;
  const entries = new Map<string, string>();
  const l2 = { get: (key: string) => entries.get(key), set: entries.set.bind(entries), delete: () => undefined };
  {
    await using peer = await openPeer({ name: 'a', dataDir: ':memory:', cluster });
    const cache = createCache(peer, { name: 'c', l2, load: () => 'old', ttlMs: 3_600_000 });
    await cache.ready();
    await cache.get('k');
    const topic = createTopics(peer).topic('t');
    for (const n of [1, 2]) await topic.publish(n);
    await receive(topic.subscribe({ group: 'g' }), 1);
    await peer.backup(fs.createWriteStream(file));
    await cache.invalidate('k');
  }
  await restoreBackup(fs.createReadStream(file), { name: 'a', dataDir, cluster: { id: cluster.id } });
  await using peer = await openPeer({ name: 'a', dataDir, cluster });
  const cache = createCache(peer, { name: 'c', l2, load: () => 'new', ttlMs: 3_600_000 });
  await cache.ready();
  expect([entries.size, await cache.get('k')]).toEqual([1, 'new']);
  const topic = createTopics(peer).topic('t');
  await topic.publish(3);
  expect(await receive(topic.subscribe({ group: 'g' }), 2)).toEqual([2, 3]);
});
