import { fileURLToPath } from 'node:url';
import { Dnsmasq, hasDnsmasq } from '@coterie/examples/dnsmasq';
import { freePorts } from '@coterie/examples/free-ports';
import { afterEach, expect, test } from 'vitest';
import { lacks } from '@coterie/test-support/requirements';
import { temporaryPaths } from '@coterie/test-support/temporary-paths';
import { connect, openPeer, type ListenOptions, type Peer, type PeerOptions } from '../src/index.js';
import { run } from '../../cli/test/command.js';
import { ready, servedMembers } from '../../cli/test/served-members.js';

const fresh = temporaryPaths();
const { serve } = servedMembers();
const [secret, next, ofBilling] = ['first', 'second', 'billing'].map((word) => word.padEnd(32, '.')) as [
  string,
  string,
  string,
];
const patient = { timeoutMs: 30_000 };
const fixture = (file: string): string =>
  fileURLToPath(new URL(`../../transport-ws/test/fixtures/${file}`, import.meta.url));
const certificate = (name: string) => ({
  certFile: fixture(`${name}.crt`),
  keyFile: fixture(`${name}.key`),
  caFile: fixture('ca.crt'),
});

const opened: Peer[] = [];
afterEach(() => Promise.all(opened.splice(0).map((peer) => peer.close())));

async function open(options: object): Promise<Peer> {
  const peer = await openPeer({ dataDir: ':memory:', electionTimeoutMs: 500, ...options } as PeerOptions);
  opened.push(peer);
  return peer;
}

test('a member joins from a worker thread, and a named client follows the members', async () => {
  const [a = 0, b = 0] = await freePorts(2);
  const url = `wss://127.0.0.1:${a}`;
  const clients = { billing: { secret: ofBilling, roles: { 'billing/': 'write' } } } as const;
  const founder = await open({
    ...{ name: 'a', clients, listen: { port: a, tls: 'secret' } },
    cluster: { id: 'orders', secret, peers: { a: url } },
  });
  await founder.put('billing/1', 'paid', patient);
  const joiner = await open({
    ...{ name: 'b', clients, thread: true, listen: { port: b, tls: 'secret' } },
    cluster: { id: 'orders', secret, join: [url] },
  });
  await joiner.ready(patient);

  const options = {
    urls: [url],
    name: 'billing',
    tls: 'secret',
    cluster: { id: 'orders', secret: ofBilling },
  } as const;
  await using client = await connect({ ...options, requestTimeoutMs: patient.timeoutMs });
  await expect(client.put('other', 'x')).rejects.toMatchObject({ code: 'ERR_PERMISSION' });
  await expect(connect({ ...options, name: undefined })).rejects.toMatchObject({ code: 'ERR_UNAUTHENTICATED' });
  await founder.members.remove('a', patient);
  await founder.close();
  expect((await client.get('billing/1'))?.value).toBe('paid');
  expect((await client.status()).name).toBe('b');
}, 90_000);

test.skipIf(lacks({ dnsmasq: hasDnsmasq }))(
  'replicas find each other through DNS',
  async () => {
    await using dns = await Dnsmasq.create();
    const ports = await freePorts(3);
    const name = '_coterie._tcp.orders.test';
    await dns.setHosts({ 'host.test': ['127.0.0.1'] });
    await dns.start(ports.map((port) => ({ name, target: 'host.test', port })));
    const cluster = { id: 'orders', secret, dns: name, dnsServers: dns.servers, expect: 2 };
    const peers = await Promise.all(ports.map((port) => open({ listen: { port, tls: 'secret' }, cluster })));
    await peers[0]!.put('key', 'value', patient);
    for (const peer of peers) expect((await peer.get('key', patient))?.value).toBe('value');
  },
  90_000,
);

/** The options of one rolling restart. */
interface Round {
  readonly tls?: 'secret' | 'certificates';
  readonly secret?: string | readonly string[];
  readonly lenient?: true;
  readonly scheme?: 'ws';
}

// The rounds of docs/operations/security.md.
const fromPlain: readonly Round[] = [
  { scheme: 'ws' },
  { tls: 'secret', secret, lenient: true, scheme: 'ws' },
  { tls: 'secret', secret, lenient: true },
  { tls: 'secret', secret },
  { tls: 'secret', secret: [next, secret] },
  { tls: 'secret', secret: next },
  { tls: 'secret', secret: next, lenient: true },
  { tls: 'secret', secret: next, lenient: true, scheme: 'ws' },
  { secret: next, scheme: 'ws' },
];
const fromCertificates: readonly Round[] = [
  { tls: 'certificates', secret },
  { tls: 'certificates', secret, lenient: true },
  { tls: 'secret', secret, lenient: true },
  { tls: 'secret', secret },
  { tls: 'secret', secret, lenient: true },
  { tls: 'certificates', secret, lenient: true },
  { tls: 'certificates', secret },
];

test.each([
  ['join', 'from no TLS, to a new secret, and back', fromPlain],
  ['peers', 'from certificates, and back', fromCertificates],
])(
  'a running cluster with %s moves %s',
  async (way, _, [first, ...rounds]) => {
    const names = ['n1', 'n2', 'n3'];
    const [ports, dataDirs] = [await freePorts(3), names.map(() => fresh())];
    const start = (i: number, { tls, secret, lenient, scheme }: Round, founding = false): Promise<Peer> => {
      const urls = ports.map((port) => `${scheme ?? 'wss'}://127.0.0.1:${port}`);
      const listen: ListenOptions = {
        port: ports[i]!,
        tls: tls === 'certificates' ? certificate(names[i]!) : tls,
      };
      const peers = Object.fromEntries(names.slice(0, way === 'peers' ? 3 : 1).map((name, at) => [name, urls[at]!]));
      const members = way === 'peers' || (founding && i === 0) ? { peers } : { join: urls.toSpliced(i, 1) };
      const cluster: PeerOptions['cluster'] = { id: 'orders', secret, lenient, ...members };
      return open({ name: names[i]!, dataDir: dataDirs[i], advertise: urls[i], listen, cluster });
    };
    if (way !== 'peers') await (await start(0, first!, true)).close();
    const peers = await Promise.all([0, 1, 2].map((i) => start(i, first!)));
    await Promise.all(peers.map((peer) => peer.ready(patient)));
    let writes = 0;
    const write = async (peer: Peer): Promise<void> => {
      await peer.add('writes', 1, patient);
      writes++;
    };
    await write(peers[0]!);
    for (const round of rounds) {
      for (const i of names.keys()) {
        await peers[i]!.close();
        // The other two need each other for this write, whichever round each of them is in.
        await write(peers[(i + 1) % 3]!);
        await write((peers[i] = await start(i, round)));
      }
      const schemes = async () => (await peers[0]!.members.list()).map(({ url }) => url.split(':')[0]);
      await expect.poll(schemes, { timeout: patient.timeoutMs }).toEqual(names.map(() => round.scheme ?? 'wss'));
    }
    for (const peer of peers) expect((await peer.get('writes', patient))?.value).toBe(String(writes));
  },
  120_000,
);

test.each([
  ['without a CA', { ...certificate('n1'), caFile: undefined }, false],
  ['with a CA, while it is lenient', certificate('n1'), true],
])("a client with tls: 'secret' connects to a member with a certificate %s", async (_, tls, lenient) => {
  const [port = 0] = await freePorts(1);
  const url = `wss://127.0.0.1:${port}`;
  await open({ name: 'n1', listen: { port, tls }, cluster: { id: 'orders', secret, lenient, peers: { n1: url } } });
  await using client = await connect({ urls: [url], cluster: { id: 'orders', secret }, tls: 'secret' });
  expect((await client.status()).name).toBe('n1');
});

test('the command line serves and connects with a secret that it has printed', async () => {
  const printed = await Promise.all([run({}, ['secret']), run({}, ['secret'])]);
  const [own = '', other = ''] = printed.map(({ out }) => out);
  expect(own).toMatch(/^[0-9a-f]{64}\n$/);
  expect(other).not.toBe(own);

  const [port = 0] = await freePorts(1);
  const env = { COTERIE_SECRET: own, COTERIE_URLS: `wss://127.0.0.1:${port}`, COTERIE_CLUSTER: 'default' };
  await ready(serve(`--listen ${port} --tls secret`, env));
  expect(await run(env, ['put', 'key', 'value', '--tls', 'secret'])).toMatchObject({ code: 0 });
  const inMode = { ...env, COTERIE_TLS: 'secret' };
  expect(await run({ ...inMode, COTERIE_CA_FILE: 'unused' }, ['get', 'key'])).toMatchObject({ code: 0, out: 'value' });

  const failure = (code: number, text: string): object => ({ code, err: expect.stringContaining(text) });
  expect(await run({ ...inMode, COTERIE_SECRET: other }, ['get', 'key'])).toMatchObject(failure(3, 'secret differs'));
  expect(await run(env, ['get', 'key', '--timeout', '2s'])).toMatchObject(failure(4, "if it uses tls: 'secret'"));
  expect(await run(env, ['get', 'key', '--tls', 'yes'])).toMatchObject(failure(2, "the word 'secret'"));
  const both = ['--tls', 'secret', '--ca-file', 'ca.crt'];
  expect(await run(env, ['get', 'key', ...both])).toMatchObject(failure(2, 'cannot be combined with --ca-file'));
  const weak = await serve('--tls secret', { COTERIE_SECRET: 'x'.repeat(31) }).ended;
  expect(weak).toMatchObject(failure(2, "COTERIE_SECRET must have 32 characters or more with --tls 'secret'"));
}, 90_000);
