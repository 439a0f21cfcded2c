import { mkdtemp, rm } from 'node:fs/promises';
import http from 'node:http';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { freePorts } from '@coterie/examples/free-ports';
import { afterEach, describe, expect, test } from 'vitest';
import { CoterieError } from '@coterie/errors';
import { openPeer, type Peer, type PeerOptions } from '../../src/index.js';

type Name = 'a' | 'b' | 'c';
const names = ['a', 'b', 'c'] as const;
const open: { close(): unknown }[] = [];

afterEach(async () => {
  for (const each of open.splice(0).reverse()) await each.close();
});

/** Three peers that should find each other; each test makes one mistake. */
class Trio {
  readonly warnings: Record<string, string[]> = { a: [], b: [], c: [] };

  private constructor(
    readonly peers: Readonly<Record<Name, string>>,
    readonly ports: Readonly<Record<Name, number>>,
  ) {}

  static async make(): Promise<Trio> {
    const [a = 0, b = 0, c = 0] = await freePorts(3);
    const at = (port: number): string => `ws://127.0.0.1:${port}`;
    return new Trio({ a: at(a), b: at(b), c: at(c) }, { a, b, c });
  }

  async open(name: Name, mistake: Partial<PeerOptions> = {}, cluster: object = {}): Promise<Peer> {
    const quiet = (): void => undefined;
    const warn = (fields: object, message = ''): void =>
      void this.warnings[name]!.push(`${message} ${JSON.stringify(fields)}`);
    const peer = await openPeer({
      name,
      dataDir: ':memory:',
      listen: { port: this.ports[name] },
      cluster: { id: 'one', peers: this.peers, ...cluster },
      logger: { debug: quiet, info: quiet, warn, error: warn },
      ...mistake,
    });
    open.push(peer);
    return peer;
  }
}

async function failure(work: Promise<unknown>): Promise<CoterieError> {
  const error = await work.then(
    () => undefined,
    (thrown: unknown) => thrown,
  );
  if (!(error instanceof CoterieError)) throw new Error('it should have failed');
  return error;
}

/** Waits until this peer reports that reason for the other one. The transport's keepalive ticks once a second. */
async function sees(peer: Peer, name: string, reason: string | undefined): Promise<string> {
  const seen = () => peer.status().problems?.find((problem) => problem.name === name);
  await expect.poll(() => seen()?.reason, { timeout: 20_000 }).toBe(reason);
  return seen()?.message ?? '';
}

/** The message about a peer in the error of `ready`, which must match the status. */
async function readySays(peer: Peer, name: string, reason: string): Promise<string> {
  const message = await sees(peer, name, reason);
  const error = await failure(peer.ready({ timeoutMs: 50 }));
  expect(error).toMatchObject({
    code: 'ERR_NO_LEADER',
    retryable: true,
    problems: expect.arrayContaining([expect.objectContaining({ name, reason, message })]),
  });
  expect(error.message).toContain(`'${name}' (`);
  expect(error.message).toContain(message);
  return message;
}

describe('the reason that ready() and status() give for waiting', () => {
  test('names a peer that was not started, and is logged once', async () => {
    const trio = await Trio.make();
    const [a] = [await trio.open('a'), await trio.open('b')];
    expect(await readySays(a, 'c', 'refused')).toMatch(/nothing listens there.*start 'c'/);
    expect(a.status()).toMatchObject({ members: [], state: 'starting' });
    await new Promise((resolve) => void setTimeout(resolve, 1500));
    expect(trio.warnings['a']!.filter((line) => line.includes('"peer":"c"'))).toHaveLength(1);
    // The problem is cleared once the peer is up.
    const c = await trio.open('c');
    await Promise.all([a.ready(), c.ready()]);
    await expect.poll(() => a.status().problems, { timeout: 20_000 }).toBeUndefined();
  });

  test('names both cluster ids if they differ, on both sides', async () => {
    const trio = await Trio.make();
    const [a, , c] = [await trio.open('a'), await trio.open('b'), await trio.open('c', {}, { id: 'two' })];
    expect(await readySays(a, 'c', 'other-cluster')).toMatch(/'two'.*'one'.*cluster\.id/);
    expect(await readySays(c, 'a', 'other-cluster')).toMatch(/'one'.*'two'.*cluster\.id/);
  });

  test('names the wrong address of a running peer, and on that peer the correct one', async () => {
    const trio = await Trio.make();
    const [wrong = 0] = await freePorts(1);
    const peers = { ...trio.peers, a: `ws://127.0.0.1:${wrong}` };
    const [a, , c] = [await trio.open('a'), await trio.open('b'), await trio.open('c', {}, { peers })];
    await expect.poll(() => c.status().problems?.[0]?.message, { timeout: 20_000 }).toMatch(/'a' is up and connects/);
    expect((await failure(c.ready({ timeoutMs: 50 }))).message).toContain(`'a' (${peers.a})`);
    expect(await readySays(a, 'c', 'one-way')).toContain(trio.peers.a);
  });

  test('shows both peer lists if one is longer, and calls are refused', async () => {
    const trio = await Trio.make();
    const [nobody = 0] = await freePorts(1);
    const peers = { ...trio.peers, d: `ws://127.0.0.1:${nobody}` };
    const [a, , c] = [await trio.open('a'), await trio.open('b'), await trio.open('c', {}, { peers })];
    for (const peer of [a, c]) {
      const error = await failure(peer.ready());
      expect(error).toMatchObject({ code: 'ERR_INVALID_ARGUMENT', argument: 'cluster.peers' });
      expect(error.message).toMatch(/a, b, c(;|, d;).*a, b, c(\.|, d\.)/);
      // Reads and writes wait for the same condition, so they fail with the same code.
      expect(await failure(peer.get('k'))).toMatchObject({ code: error.code });
      expect(await failure(peer.put('k', 'v'))).toMatchObject({ code: error.code, outcome: 'not-applied' });
    }
  });

  test('shows the known part of a peer list in which a peer has another position', async () => {
    const trio = await Trio.make();
    const peers = { a: trio.peers.a, c: trio.peers.c };
    const [a, , c] = [await trio.open('a'), await trio.open('b'), await trio.open('c', {}, { peers })];
    expect(await readySays(a, 'c', 'other-list')).toMatch(/lists a, c and perhaps more, but this peer's lists a, b, c/);
    expect(await readySays(c, 'a', 'other-list')).toMatch(
      /lists a, \?, c and perhaps more, but this peer's lists a, c/,
    );
  });

  test('names the dialed peer and its address if two addresses are swapped', async () => {
    const trio = await Trio.make();
    const { a: atA, b: atB, c: atC } = trio.peers;
    const peers = { a: atA, b: atC, c: atB };
    const [a, b] = [await trio.open('a', {}, { peers }), await trio.open('b'), await trio.open('c')];
    expect(await readySays(a, 'b', 'misdirected')).toContain(`b: ${atC}`);
    expect(await readySays(b, 'a', 'misdirected')).toContain(`dialed 'c' at '${atB.slice(5)}'`);
  });

  test('points out an application server that does not listen yet, or uses another path', async () => {
    const trio = await Trio.make();
    const server = http.createServer();
    const attached = { listen: { server, path: '/coterie' }, advertise: `${trio.peers.c}/coterie` };
    const [a, , c] = [await trio.open('a'), await trio.open('b'), await trio.open('c', attached, { insecure: true })];
    expect(await readySays(c, 'c', 'not-listening')).toContain('listen()');
    await new Promise<void>((resolve) => server.listen(trio.ports.c, '127.0.0.1', resolve));
    open.unshift({ close: () => new Promise((resolve) => server.close(resolve)) });
    expect(await readySays(a, 'c', 'http')).toMatch(/404.*path \/.*listen\.path/);
    await sees(c, 'c', undefined);
  });

  test('points out two processes with the same name', async () => {
    const trio = await Trio.make();
    const [a, , c] = [await trio.open('a'), await trio.open('b'), await trio.open('c')];
    await Promise.all([a.ready(), c.ready()]);
    const twin = await trio.open('c', { listen: { port: 0 } });
    for (const [peer, about] of [[a, 'c'] as const, [twin, 'a'] as const])
      expect(await sees(peer, about, 'name-taken')).toMatch(/was its data directory copied/);
    await c.put('k', 'the original goes on');
  });
});

test('ready() and status() name the wiped members if a majority has lost its data', async () => {
  const trio = await Trio.make();
  const dataDir = await mkdtemp(path.join(tmpdir(), 'coterie-survivor-'));
  const first = [await trio.open('a', { dataDir }), await trio.open('b'), await trio.open('c')];
  await Promise.all(first.map((peer) => peer.ready()));
  await Promise.all(first.map((peer) => peer.close()));
  const [a, b] = [await trio.open('a', { dataDir }), await trio.open('b'), await trio.open('c')];
  expect(await readySays(a, 'b', 'wiped')).toMatch(/docs\/operations\/recovery\.md/);
  expect(await sees(b, 'b', 'wiped')).toMatch(/the disks of b, c are gone/);
  await a.close();
  await rm(dataDir, { recursive: true });
});

describe('calls that need a leader reject with ERR_NO_LEADER', () => {
  const calls: readonly [string, (peer: Peer) => Promise<unknown>][] = [
    ['ready', (peer) => peer.ready({ timeoutMs: 200 })],
    ['get', (peer) => peer.get('k', { timeoutMs: 200 })],
    ['range', (peer) => peer.range({ all: true }, { timeoutMs: 200 })],
    ['put', (peer) => peer.put('k', 'v', { timeoutMs: 200 })],
    ['delete', (peer) => peer.delete('k', { timeoutMs: 200 })],
    ['compact', (peer) => peer.compact(1, { timeoutMs: 200 })],
    ['leases', (peer) => peer.leases({ timeoutMs: 200 })],
    ['lease', (peer) => peer.lease({ ttlMs: 5000, timeoutMs: 200 })],
    ['quotas.list', (peer) => peer.quotas.list({ timeoutMs: 200 })],
    ['quotas.set', (peer) => peer.quotas.set({ bytes: 1 << 20 }, { timeoutMs: 200 })],
  ];

  test('before the first election', async () => {
    const trio = await Trio.make();
    const a = await trio.open('a');
    await sees(a, 'c', 'refused');
    for (const [name, call] of [...calls, ['members', (peer: Peer) => peer.members.list({ timeoutMs: 200 })] as const])
      expect(await failure(call(a)), name).toMatchObject({ code: 'ERR_NO_LEADER', retryable: true });
  });

  test('after the quorum is lost, and the error names a missing peer', async () => {
    const trio = await Trio.make();
    const [a, b, c] = await Promise.all(names.map((name) => trio.open(name)));
    await Promise.all([a!.ready(), b!.ready(), c!.ready()]);
    await Promise.all([b!.close(), c!.close()]);
    await expect.poll(() => a!.status().state, { timeout: 20_000 }).toBe('no-quorum');
    await sees(a!, 'c', 'refused');
    for (const [name, call] of calls) {
      const error = await failure(call(a!));
      expect(error, name).toMatchObject({ code: 'ERR_NO_LEADER', retryable: true });
      expect(error.message, name).toContain("start 'c'");
    }
    expect(await a!.get('k', { consistency: 'serializable' })).toBeUndefined();
  });
});

test('after a restart at new addresses, status() lists those, and shows an absent member as unhealthy', async () => {
  const trio = await Trio.make();
  const dir = await mkdtemp(path.join(tmpdir(), 'coterie-moved-'));
  const first = await Promise.all(names.map((name) => trio.open(name, { dataDir: `${dir}/${name}` })));
  await Promise.all(first.map((peer) => peer.ready()));
  const healthy = (peer: Peer) => peer.status().members.map((member) => `${member.name} ${member.healthy}`);
  for (const peer of first)
    await expect.poll(() => healthy(peer), { timeout: 20_000 }).toEqual(['a true', 'b true', 'c true']);
  await Promise.all(first.map((peer) => peer.close()));

  const moved = await Trio.make();
  const again = [await moved.open('a', { dataDir: `${dir}/a` }), await moved.open('b', { dataDir: `${dir}/b` })];
  await Promise.all(again.map((peer) => peer.ready()));
  for (const peer of again) {
    await expect.poll(() => healthy(peer), { timeout: 20_000 }).toEqual(['a true', 'b true', 'c false']);
    expect(peer.status().members.map(({ url }) => url)).toEqual(Object.values(moved.peers));
    expect(peer.status().problems).toMatchObject([{ name: 'c', url: moved.peers.c }]);
    expect(peer.status().problems?.[0]?.message).toContain(trio.peers.c);
  }
  await Promise.all(again.map((peer) => peer.close()));
  await rm(dir, { recursive: true });
});
