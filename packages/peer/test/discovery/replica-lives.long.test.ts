import { once } from 'node:events';
import fs from 'node:fs';
import { createServer } from 'node:http';
import os from 'node:os';
import path from 'node:path';
import { fileURLToPath } from 'node:url';
import { Dnsmasq, hasDnsmasq } from '@coterie/examples/dnsmasq';
import { freePort, freePorts } from '@coterie/examples/free-ports';
import { openStore } from '@coterie/mvcc';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { lacks } from '@coterie/test-support/requirements';
import { openPeer, type Peer, type PeerOptions } from '../../src/index.js';
import { until } from '@coterie/test-support/until';

const base = { id: 'orders', secret: 'a secret of sixteen' };
const patient = { timeoutMs: 40_000 };
let folder: string;
let opened: Peer[];

beforeEach(() => {
  folder = fs.mkdtempSync(path.join(os.tmpdir(), 'coterie-discovery-'));
  opened = [];
});

afterEach(async () => {
  await closeAll(opened);
  fs.rmSync(folder, { recursive: true, force: true });
});

async function open(disk: string | number, options: object): Promise<Peer> {
  const peer = await openPeer({
    dataDir: path.join(folder, String(disk)),
    electionTimeoutMs: 500,
    ...options,
  } as PeerOptions);
  opened.push(peer);
  return peer;
}

async function closeAll(peers: readonly Peer[]): Promise<void> {
  await Promise.all(peers.map((peer) => peer.close()));
}

/** Writes through the first peer, and reads through all. */
async function expectShared(peers: readonly Peer[], key: string): Promise<void> {
  await peers[0]!.put(key, 'value', patient);
  for (const peer of peers) expect((await peer.get(key, patient))?.value).toBe('value');
}

function untilProblem(peer: Peer, text: RegExp): Promise<unknown> {
  return until(String(text), async () => peer.status().problems?.find(({ message }) => text.test(message)));
}

describe.skipIf(lacks({ dnsmasq: hasDnsmasq }, 'loopbackAddresses'))(
  'peers that discover each other through a DNS name',
  { timeout: 90_000 },
  () => {
    test('keep their names and data when all come back at new addresses', async () => {
      await using dns = await Dnsmasq.create();
      await dns.start();
      const port = await freePort();
      const cluster = { ...base, dns: `orders.test:${port}`, dnsServers: dns.servers, expect: 3 };
      const deploy = async (hosts: readonly string[]): Promise<Peer[]> => {
        await dns.setHosts({ 'orders.test': hosts });
        return Promise.all(hosts.map((host, i) => open(i, { listen: { host, port }, cluster })));
      };
      const before = await deploy(['127.0.0.2', '127.0.0.3', '127.0.0.4']);
      await expectShared(before, 'first');
      await closeAll(before);
      // Two of the new addresses belonged to other members.
      const hosts = ['127.0.0.3', '127.0.0.4', '127.0.0.5'];
      const after = await deploy(hosts);
      await expectShared(after, 'second');
      expect(after.map(({ name }) => name)).toEqual(before.map(({ name }) => name));
      expect(await after[2]!.get('first')).toBeDefined();
      await expect
        .poll(async () => (await after[0]!.members.list()).map(({ url }) => url).sort(), { timeout: 30_000 })
        .toEqual(hosts.map((host) => `ws://${host}:${port}`));
    });

    test('wait until the DNS server is up and their host names resolve, and follow a changed address', async () => {
      await using dns = await Dnsmasq.create();
      const port = await freePort();
      const cluster = { ...base, dns: `orders.test:${port}`, dnsServers: dns.servers, expect: 2, insecure: true };
      const pod = (i: number, host: string): Promise<Peer> =>
        open(i, { advertise: `ws://pod-${i}.test:${port}`, listen: { host, port }, cluster });
      const [a, b] = [await pod(0, '127.0.0.2'), await pod(1, '127.0.0.3')];
      await untilProblem(a, /cannot be read/);
      await expect(a.ready({ timeoutMs: 50 })).rejects.toThrow(/cluster\.dns 'orders\.test:\d+' cannot be read/);
      await dns.setHosts({ 'orders.test': ['127.0.0.2', '127.0.0.3'], 'pod-0.test': ['127.0.0.2'] });
      await dns.start();
      await until('the missing name', async () => a.status().problems?.find(({ reason }) => reason === 'unresolved'));
      const publish = (second: string): Promise<void> =>
        dns.setHosts({ 'orders.test': ['127.0.0.2', second], 'pod-0.test': ['127.0.0.2'], 'pod-1.test': [second] });
      await publish('127.0.0.3');
      await expectShared([a, b], 'first');
      await b.close();
      await publish('127.0.0.4');
      await expectShared([a, await pod(1, '127.0.0.4')], 'second');
    });

    test('do not bootstrap a new cluster on empty disks while one of three old members survives', async () => {
      await using dns = await Dnsmasq.create();
      const port = await freePort();
      const hosts = ['127.0.0.2', '127.0.0.3', '127.0.0.4', '127.0.0.5'];
      await dns.setHosts({ 'orders.test': hosts.slice(0, 3) });
      await dns.start();
      const cluster = { ...base, dns: `orders.test:${port}`, dnsServers: dns.servers, expect: 3 };
      const start = (disk: string, i: number): Promise<Peer> =>
        open(disk, { listen: { host: hosts[i], port }, cluster });
      const [a, b, c] = await Promise.all([start('a', 0), start('b', 1), start('c', 2)]);
      await expectShared([a, b, c], 'kept');
      await closeAll([a, b]);
      await dns.setHosts({ 'orders.test': hosts });
      const empty = await Promise.all([start('a2', 0), start('b2', 1), start('d', 3)]);
      for (const peer of empty) await untilProblem(peer, /knows no leader/);
      expect(empty.map((peer) => peer.status().members)).toEqual([[], [], []]);
      expect(await c.get('kept', { consistency: 'serializable' })).toBeDefined();
    });

    test('join a cluster that has a static peer list, without cluster.expect', async () => {
      await using dns = await Dnsmasq.create();
      const port = await freePort();
      await dns.setHosts({ 'orders.test': ['127.0.0.2', '127.0.0.3'] });
      await dns.start();
      const cluster = { ...base, dns: `orders.test:${port}`, dnsServers: dns.servers };
      const replica = await open('new', { listen: { host: '127.0.0.3', port }, cluster });
      const listed = { ...base, peers: { a: `ws://127.0.0.2:${port}` } };
      const own = { name: 'a', listen: { host: '127.0.0.2', port } };
      await (await open('a', { ...own, cluster: listed })).close();
      const founder = await open('a', { ...own, cluster: { ...listed, join: [`ws://127.0.0.3:${port}`] } });
      await expectShared([founder, replica], 'k');
    });

    test('form a cluster with one shared certificate for the service name', async () => {
      await using dns = await Dnsmasq.create();
      const port = await freePort();
      const hosts = ['127.0.0.2', '127.0.0.3', '127.0.0.4'];
      await dns.setHosts({ n1: hosts });
      await dns.start();
      const file = (name: string): string =>
        fileURLToPath(new URL(`../../../transport-ws/test/fixtures/${name}`, import.meta.url));
      const tls = { certFile: file('n1.crt'), keyFile: file('n1.key'), caFile: file('ca.crt') };
      const cluster = { ...base, dns: `n1:${port}`, dnsServers: dns.servers, expect: 2 };
      await expectShared(
        await Promise.all(hosts.map((host) => open(host, { listen: { host, port, tls }, cluster }))),
        'k',
      );
    });

    test("form a cluster when they listen on a path of the application's server", async () => {
      await using dns = await Dnsmasq.create();
      const ports = await freePorts(2);
      await dns.setHosts({ 'host.test': ['127.0.0.1'] });
      await dns.start(ports.map((port) => ({ name: '_coterie._tcp.orders.test', target: 'host.test', port })));
      const cluster = { ...base, dns: '_coterie._tcp.orders.test', dnsServers: dns.servers, expect: 2 };
      const servers = ports.map((port) => createServer().listen(port, '127.0.0.1'));
      await Promise.all(servers.map((server) => once(server, 'listening')));
      try {
        const peers = await Promise.all(
          servers.map((server, i) => open(i, { listen: { server, path: '/c' }, cluster })),
        );
        await expectShared(peers, 'k');
        await closeAll(peers);
      } finally {
        for (const server of servers) server.close();
      }
    });

    test.skipIf(lacks('ipv6'))('form a cluster over IPv6', async () => {
      await using dns = await Dnsmasq.create();
      const ports = await freePorts(2);
      await dns.setHosts({ 'host.test': ['::1'] });
      await dns.start(ports.map((port) => ({ name: '_coterie._tcp.orders.test', target: 'host.test', port })));
      const cluster = { ...base, dns: '_coterie._tcp.orders.test', dnsServers: dns.servers, expect: 2 };
      await expectShared(
        await Promise.all(ports.map((port) => open(port, { listen: { host: '::1', port }, cluster }))),
        'k',
      );
    });

    test('report a second cluster that formed from a disjoint DNS answer', async () => {
      await using first = await Dnsmasq.create();
      await using second = await Dnsmasq.create();
      const port = await freePort();
      const peers = await Promise.all(
        [first, second].map(async (dns, i) => {
          const host = `127.0.0.${2 + i}`;
          await dns.setHosts({ 'orders.test': [host] });
          await dns.start();
          const cluster = { ...base, dns: `orders.test:${port}`, dnsServers: dns.servers, expect: 1 };
          const peer = await open(i, { listen: { host, port }, cluster });
          await peer.put('owner', host, patient);
          return peer;
        }),
      );
      await first.setHosts({ 'orders.test': ['127.0.0.2', '127.0.0.3'] });
      for (const peer of peers) await untilProblem(peer, /two clusters share cluster\.dns/);
      expect(await Promise.all(peers.map(async (peer) => (await peer.get('owner'))?.value))).toEqual([
        '127.0.0.2',
        '127.0.0.3',
      ]);
    });
  },
);

describe('peers that use a discovery service', { timeout: 90_000 }, () => {
  test('register again after a restart, and can also restart while the service is down', async () => {
    const kv = await openStore({ dir: ':memory:' });
    const ports = await freePorts(3);
    const cluster = { ...base, discovery: { kv, token: 't' }, expect: 3 };
    const startAll = (): Promise<Peer[]> => Promise.all(ports.map((port) => open(port, { listen: { port }, cluster })));
    const registered = async (): Promise<number> =>
      (await kv.range({ prefix: 'coterie/discovery/t/members/' })).entries.length;
    const first = await startAll();
    await expectShared(first, 'first');
    await closeAll(first);
    expect(await registered()).toBe(0);
    const second = await startAll();
    await expectShared(second, 'second');
    await expect.poll(registered, { timeout: 30_000 }).toBe(3);
    await kv.close();
    await closeAll(second);
    await expectShared(await startAll(), 'third');
  });

  test('find each other on ports that the system assigns, also after all have restarted', async () => {
    await using kv = await openStore({ dir: ':memory:' });
    const cluster = { ...base, discovery: { kv, token: 't' }, expect: 3 };
    const startAll = (): Promise<Peer[]> =>
      Promise.all([0, 1, 2].map((i) => open(i, { listen: { port: 0 }, cluster })));
    const first = await startAll();
    await expectShared(first, 'first');
    await closeAll(first);
    const second = await startAll();
    await expectShared(second, 'second');
    expect(second.map(({ name }) => name)).toEqual(first.map(({ name }) => name));
  });
});
