import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { expect, onTestFinished, test } from 'vitest';
import { SystemDns } from '../../src/discovery/system-dns.js';
import { GrowingCluster, untilRoster } from '../membership/growing-cluster.js';

const [typeA, typeSrv] = [1, 33];

function words(...values: number[]): Buffer {
  return Buffer.from(values.flatMap((value) => [value >> 8, value & 0xff]));
}

/**
 * A name server that resolves every host to 127.0.0.1, and lists `<name>.test` with each port as SRV records.
 *
 * @param delayMs called for each query; Infinity drops it
 * @returns its address
 */
async function nameServer(
  delayMs: (type: number) => number,
  ports: Readonly<Record<string, number>> = {},
): Promise<string> {
  const socket = createSocket('udp4');
  const timers: NodeJS.Timeout[] = [];
  const services = Object.entries(ports).map(([name, port]) =>
    Buffer.concat([words(0, 0, port), Buffer.from(`\x01${name}\x04test\0`, 'latin1')]),
  );
  socket.on('message', (query, { address, port }) => {
    const nameEnd = query.indexOf(0, 12) + 1;
    const type = query.readUInt16BE(nameEnd);
    const records = type === typeSrv ? services : type === typeA ? [Buffer.of(127, 0, 0, 1)] : [];
    const answer = Buffer.concat([
      words(query.readUInt16BE(0), 0x8180, 1, records.length, 0, 0),
      query.subarray(12, nameEnd + 4),
      ...records.flatMap((data) => [words(0xc00c, type, 1, 0, 0, data.length), data]),
    ]);
    const ms = delayMs(type);
    if (ms < Infinity) timers.push(setTimeout(() => socket.send(answer, port, address), ms));
  });
  onTestFinished(() => {
    timers.forEach(clearTimeout);
    socket.close();
  });
  await once(socket.bind(0, '127.0.0.1'), 'listening');
  return `127.0.0.1:${socket.address().port}`;
}

test.each([
  ['every DNS answer takes 6 s', [6000]],
  ['the first name server is silent', [Infinity, 0]],
])(
  'members with host names form a cluster while %s',
  async (_, delaysMs) => {
    await using cluster = new GrowingCluster();
    const urls = Object.entries(await cluster.list(['a', 'b', 'c']));
    const ports = Object.fromEntries(urls.map(([name, url]) => [name, Number(new URL(url).port)]));
    const dnsServers = await Promise.all(delaysMs.map((ms) => nameServer(() => ms, ports)));
    const options = { dns: '_c._tcp.orders.test', dnsServers, expect: 3, insecure: true };
    const peers = await Promise.all(
      urls.map(([name]) => cluster.open(name, { advertise: `ws://${name}.test:${ports[name]}`, cluster: options })),
    );
    await Promise.all(peers.map((peer) => peer.ready({ timeoutMs: 90_000 })));
    await untilRoster(peers[0]!, 'a b c');
  },
  150_000,
);

test('a pending lookup succeeds when the name server answers again after 10 s of silence', async () => {
  const backAtMs = performance.now() + 10_000;
  const dns = new SystemDns([await nameServer(() => (performance.now() < backAtMs ? Infinity : 0))]);
  expect(await dns.addresses('a.test', 4)).toEqual(['127.0.0.1']);
}, 60_000);

test('a lookup returns the IPv4 address without waiting for IPv6 queries that are dropped', async () => {
  const dns = new SystemDns([await nameServer((type) => (type === typeA ? 0 : Infinity))]);
  const found = await new Promise((resolve) =>
    dns.lookup('a.test', { all: true }, (error, all) => resolve(error ?? all)),
  );
  expect(found).toEqual([{ address: '127.0.0.1', family: 4 }]);
}, 10_000);
