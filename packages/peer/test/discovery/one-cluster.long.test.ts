import { randomInt } from 'node:crypto';
import { once } from 'node:events';
import fs from 'node:fs';
import { createServer } from 'node:http';
import os from 'node:os';
import path from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { Dnsmasq, hasDnsmasq } from '@coterie/examples/dnsmasq';
import { freePort, freePorts } from '@coterie/examples/free-ports';
import { DataDir, diskPorts } from '@coterie/mvcc/parts';
import { afterEach, describe, expect, onTestFinished, test } from 'vitest';
import { lacks } from '@coterie/test-support/requirements';
import { openPeer, type MemberInfo } from '../../src/index.js';
import { childFile, endProcesses, PeerProcess } from '../e2e/processes/peer-process.js';
import { until } from '@coterie/test-support/until';

/** `COTERIE_DISCOVERY_ROUNDS=20` is the full size. */
const rounds = Array.from({ length: Number(process.env['COTERIE_DISCOVERY_ROUNDS'] ?? 2) }, (_, i) => i + 1);
const five = [0, 1, 2, 3, 4];
const base = { id: 'orders', secret: 'a secret of sixteen', expect: 3 };
/** Staggered starts, and the expiry of stale records, fall within this time. */
const spreadMs = 2500;
const limitMs = 90_000;

afterEach(async () => {
  expect(await endProcesses()).toEqual([]);
});

interface Replicas {
  readonly cluster: object;
  readonly listen: (i: number) => object;
  readonly command?: readonly string[];
  /** Runs before replica `i` starts. */
  readonly before?: (i: number) => Promise<unknown>;
}

/** Starts five replicas without names, and checks that they end up in one cluster with one history. */
async function expectOneCluster({ cluster, listen, command, before }: Replicas): Promise<void> {
  const folder = fs.mkdtempSync(path.join(os.tmpdir(), 'coterie-discovery-'));
  const dataDirs = five.map((i) => path.join(folder, String(i)));
  const processes = five.map(() => new PeerProcess(command));
  try {
    await Promise.all(processes.map((process) => process.call('build')));
    await Promise.all(
      processes.map(async (process, i) => {
        await before?.(i);
        await process.call('open', { dataDir: dataDirs[i], listen: listen(i), cluster });
        await process.call('ready', { timeoutMs: limitMs });
        await process.call('put', `from/${i}`, 'here', { timeoutMs: limitMs });
      }),
    );
    for (const process of processes) {
      expect(await process.call('entries', 'from/', { timeoutMs: limitMs })).toHaveLength(5);
      await until('five members', async () => (await process.call<MemberInfo[]>('members')).length === 5 || undefined);
    }
    const uids = dataDirs.map((dir) => new DataDir(diskPorts(dir, undefined)).identity()?.['uid']);
    expect([...new Set(uids)]).toEqual([expect.any(Number)]);
    // Nothing that discovery started may keep a process alive.
    for (const { exit } of await Promise.all(processes.map((process) => process.close())))
      expect(await exit).toEqual({ code: 0, signal: null });
  } finally {
    await Promise.all(processes.map((process) => process.kill()));
    fs.rmSync(folder, { recursive: true, force: true });
  }
}

/** A web server that has taken over the address in a stale record. */
async function foreignServer(host: string, port: number): Promise<void> {
  const server = createServer((_request, response) => response.writeHead(404).end()).listen(port, host);
  await once(server, 'listening');
  onTestFinished(() => server.close().closeAllConnections());
}

describe.each(rounds)('five identical processes form one cluster, round %i', { timeout: 2 * limitMs }, (round) => {
  test.skipIf(lacks({ dnsmasq: hasDnsmasq }))('through SRV records, when all start at once', async () => {
    await using dns = await Dnsmasq.create();
    const ports = await freePorts(5);
    await dns.setHosts({ 'host.test': ['127.0.0.1'] });
    await dns.start(ports.map((port) => ({ name: '_coterie._tcp.orders.test', target: 'host.test', port })));
    const cluster = { ...base, dns: '_coterie._tcp.orders.test', dnsServers: dns.servers };
    await expectOneCluster({ cluster, listen: (i) => ({ port: ports[i] }) });
  });

  test.skipIf(lacks({ dnsmasq: hasDnsmasq }, 'loopbackAddresses'))(
    'through A records, when they start in random order while stale records expire',
    async () => {
      await using dns = await Dnsmasq.create();
      const port = await freePort();
      await foreignServer('127.0.0.21', port);
      const hostOf = (i: number): string => `127.0.0.${2 + i}`;
      const records = new Set(['127.0.0.20', '127.0.0.21']);
      await dns.setHosts({ 'orders.test': [...records] });
      await dns.start();
      let updates = Promise.resolve();
      const changeLater = async (delayMs: number, change: () => unknown): Promise<void> => {
        await sleep(delayMs);
        change();
        await (updates = updates.then(() => dns.setHosts({ 'orders.test': [...records] })));
      };
      const changes: Promise<void>[] = [];
      const before = async (i: number): Promise<void> => {
        if (i === 0)
          for (const stale of records) changes.push(changeLater(randomInt(2 * spreadMs), () => records.delete(stale)));
        // A replica's record appears before or after it starts.
        changes.push(changeLater(randomInt(spreadMs), () => records.add(hostOf(i))));
        await sleep(randomInt(spreadMs));
      };
      const cluster = { ...base, dns: `orders.test:${port}`, dnsServers: dns.servers };
      await expectOneCluster({ cluster, listen: (i) => ({ host: hostOf(i), port }), before });
      await Promise.all(changes);
    },
  );

  test.each([
    ['when all start at once', false],
    ['when they start in random order while stale registrations expire', true],
  ])('through a discovery service, %s', async (_, staggered) => {
    const [port = 0, dead = 0, foreign = 0, ...ports] = await freePorts(8);
    const url = `ws://127.0.0.1:${port}`;
    await using service = await openPeer({
      name: 's',
      dataDir: ':memory:',
      listen: { port },
      cluster: { id: 'infra', peers: { s: url } },
    });
    await foreignServer('127.0.0.1', foreign);
    const token = `orders-${round}`;
    const before = async (i: number): Promise<void> => {
      for (const stale of i === 0 ? [dead, foreign] : []) {
        const ttlMs = 1000 + randomInt(spreadMs);
        await service.put(`coterie/discovery/${token}/members/old-${stale}`, `ws://127.0.0.1:${stale}`, { ttlMs });
      }
      await sleep(randomInt(spreadMs));
    };
    await expectOneCluster({
      cluster: { ...base, discovery: { kv: { urls: [url], cluster: { id: 'infra' } }, token } },
      listen: (i) => ({ port: ports[i] }),
      command: [childFile, new URL('./with-service.mjs', import.meta.url).href],
      ...(staggered ? { before } : {}),
    });
    expect(await service.get(`coterie/discovery/${token}/uid`)).toBeDefined();
  });
});
