// EXPIRY_KEYS=1000000 runs this at full size.
import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { freePorts } from '@coterie/examples/free-ports';
import { connect, createLocks, openPeer, type Peer, type TracedCall } from 'coterie';
import { expect, onTestFinished, test, vi } from 'vitest';
import { temporaryDirectory } from '@coterie/test-support/temporary-paths';

const count = Number(process.env.EXPIRY_KEYS ?? 110_000);
const timeoutMs = 300_000;
const patiently = { timeout: timeoutMs, interval: 100 };
const hourMs = 3_600_000;
const dir = temporaryDirectory();

async function putAll(peer: Peer, keys: number, prefix: string, ttlMs: number): Promise<void> {
  let next = 0;
  const write = async (): Promise<void> => {
    while (next < keys) await peer.put(`${prefix}${next++}`, 'v', { ttlMs, timeoutMs });
  };
  await Promise.all(Array.from({ length: 1_000 }, write));
}

test(
  'keys with a TTL survive a snapshot and the loss of the leader, and a backlog expires',
  { timeout: 900_000 },
  async () => {
    const ports = await freePorts(3);
    const cluster = {
      id: 'ttl',
      peers: Object.fromEntries(ports.map((port, at) => [`m${at}`, `ws://127.0.0.1:${port}`])),
    };
    const limits = { checkpointBytes: count * 100 };
    const open = (at: number) =>
      openPeer({ name: `m${at}`, dataDir: `${dir}/${at}`, listen: { port: ports[at]! }, cluster, limits });
    const peers = await Promise.all([0, 1, 2].map(open));
    onTestFinished(async () => {
      await Promise.all(peers.map((peer) => peer.close()));
    });
    await vi.waitFor(
      () => expect(peers.map((peer) => peer.status().featureLevel >= 6)).not.toContain(false),
      patiently,
    );

    await peers[2]!.close();
    await putAll(peers[0]!, count, `session/${'x'.repeat(32)}/`, hourMs);
    const last = `session/${'x'.repeat(32)}/${count - 1}`;
    const late = (peers[2] = await open(2));
    await late.get(last, { timeoutMs });
    expect(await late.leases({ timeoutMs })).toHaveLength(count);
    const leftMs = (await late.ttl(last, { timeoutMs }))!;
    expect(leftMs).toBeGreaterThan(hourMs / 2);

    await putAll(late, 5_000, 'short/', 1_000);
    const leader = peers.slice(0, 2).find((peer) => peer.status().role === 'leader') ?? peers[0]!;
    await leader.close();
    const counted = async (prefix: string) => (await late.range({ prefix }, { countOnly: true, timeoutMs })).count;
    await vi.waitFor(async () => expect(await counted('short/')).toBe(0), patiently);
    expect(await counted('session/')).toBe(count);
    expect(await late.ttl(last, { timeoutMs })).toBeLessThan(leftMs);
    await (await late.attachLease((await late.get(last))!.lease!)).revoke();
    expect(await late.ttl(last)).toBeUndefined();
  },
);

test('getMany, ttl and expire obey roles and fences, and are traced', async () => {
  const [port] = (await freePorts(1)) as [number];
  const url = `ws://127.0.0.1:${port}`;
  const secret = 'the secret of the reader';
  await using peer = await openPeer({
    dataDir: ':memory:',
    ...{
      name: 'a',
      listen: { port },
      cluster: { id: 'roles', secret: 'the secret of the cluster', peers: { a: url } },
    },
    clients: { reader: { secret, roles: { 'in/': 'read' } } },
  });
  await peer.ready();
  const lease = await peer.lease({ ttlMs: hourMs });
  await Promise.all(['in/k', 'out/k'].map((key) => peer.put(key, 'v', { lease })));

  await using reader = await connect({ name: 'reader', urls: [url], cluster: { id: 'roles', secret } });
  const denied = { code: 'ERR_PERMISSION' };
  expect(await reader.getMany(['in/k', 'in/none'])).toMatchObject([{ value: 'v' }, undefined]);
  expect(await reader.ttl('in/k')).toBeGreaterThan(hourMs / 2);
  await expect(reader.getMany(['in/k', 'out/k'])).rejects.toMatchObject(denied);
  await expect(reader.ttl('out/k')).rejects.toMatchObject(denied);
  await expect(reader.expire('in/k', { ttlMs: 100 })).rejects.toMatchObject(denied);

  const lock = await createLocks(peer).mutex('m').acquire();
  expect(await lock.kv.expire('in/k', { ttlMs: Infinity })).toBe(true);
  await lock.release();
  await expect(lock.kv.expire('in/k', { ttlMs: 100 })).rejects.toMatchObject({ code: 'ERR_LOCK_LOST' });
  expect(await lock.kv.ttl('in/k')).toBe(Infinity);

  const operations: string[] = [];
  const start = 'tracing:coterie.call:start';
  const note = (call: unknown): void => void operations.push((call as TracedCall).operation);
  subscribe(start, note);
  onTestFinished(() => void unsubscribe(start, note));
  await peer.getMany(['in/k']);
  await peer.ttl('in/k');
  await peer.expire('in/k', { ttlMs: hourMs });
  expect(operations).toEqual(['getMany', 'ttl', 'expire', 'get', 'txn']);
});
