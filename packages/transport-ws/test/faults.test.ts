import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { createServer as createHttpServer } from 'node:http';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { createServer, type Server } from 'node:net';
import { tmpdir } from 'node:os';
import path from 'node:path';
import type { LinkFault } from '@coterie/raft';
import { describe, expect, it } from 'vitest';
import { faultOfError, faultOfSilence } from '../src/connection/dial-fault.js';
import type { Hello } from '../src/wire/hello.js';
import { Caller, closeAfterwards, End, hello, listen, open, openPair, pause, quick, until } from './ends.js';

const limits = { ...quick, connectTimeoutMs: 200 };
const faultOf = (end: End, id: number): LinkFault | undefined =>
  end.transport.status().find((link) => link.id === id)?.fault;

/** The fault that a transport reports for a peer listed at this address. */
async function faultAt(address: string): Promise<LinkFault> {
  // Long enough for a peer on a busy machine to answer: silence would be another fault.
  const a = await open(1, { limits: { ...limits, connectTimeoutMs: 1_000 } });
  a.transport.setPeers([{ id: 2, name: 'n2', address }]);
  await until('a fault', () => faultOf(a, 2) !== undefined);
  return faultOf(a, 2)!;
}

/** An address without a listener: a port that this test has just released. */
async function goneAddress(): Promise<string> {
  const gone = await open(9);
  const { address } = gone.peer;
  await gone.transport.close();
  return address;
}

const addressOf = async (server: Server): Promise<string> => `ws://127.0.0.1:${await listen(server)}`;

describe('the fault reported for an unreachable peer', () => {
  it("is 'refused' if nothing listens at its address", async () => {
    expect(await faultAt(await goneAddress())).toMatchObject({ reason: 'refused' });
  });

  it("is 'http' for an unknown path, or a server without WebSocket upgrades", async () => {
    const b = await open(2);
    const wrongPath = await faultAt(`${b.peer.address}/elsewhere`);
    expect(wrongPath).toMatchObject({ reason: 'http', status: 404, detail: expect.stringContaining('/elsewhere') });
    const plain = await addressOf(createHttpServer((_request, response) => response.end('a page')));
    expect(await faultAt(plain)).toMatchObject({ reason: 'http', status: 200 });
  });

  it("is 'foreign' for a server that does not speak HTTP, stays silent or disconnects", async () => {
    const smtp = createServer((socket) => socket.end('220 mail ready\r\n'));
    const rude = createServer((socket) => socket.destroy());
    const mute = createServer((socket) => socket.resume());
    for (const server of [smtp, rude, mute])
      expect(await faultAt(await addressOf(server))).toMatchObject({ reason: 'foreign' });
  });

  it("is 'misdirected' if another peer listens at its address", async () => {
    const c = await open(3);
    c.transport.setPeers([{ id: 1, name: 'n1', address: await goneAddress() }]);
    expect(await faultAt(c.peer.address)).toMatchObject({ reason: 'misdirected' });
  });

  it.each([
    ['ws://b.example:7001', 'ENOTFOUND', 'unresolved'],
    ['ws://b.example:7001', 'EAI_AGAIN', 'unresolved'],
    ['ws://b.example:7001', 'EHOSTUNREACH', 'no-answer'],
    ['wss://b.example:7001', 'DEPTH_ZERO_SELF_SIGNED_CERT', 'tls'],
    ['wss://b.example:7001', 'ECONNREFUSED', 'refused'],
    ['ws://b.example:7001', 'ECONNRESET', 'foreign'],
  ])('follows from the dial error: at %s, the code %s gives the reason %s', (address, code, reason) => {
    const error = Object.assign(new Error('it failed'), { code });
    expect(faultOfError(error, { id: 2, name: 'n2', address })).toMatchObject({ reason });
  });

  it("is 'no-answer' if connecting times out, and 'unresolved' if the lookup does", () => {
    const connecting = { connecting: true } as never;
    expect(faultOfSilence(connecting, false, 2000)).toMatchObject({ reason: 'no-answer' });
    expect(faultOfSilence(connecting, true, 2000)).toMatchObject({ reason: 'unresolved' });
  });
});

describe('a fault found in an incoming hello', () => {
  const friend = { id: 7, name: 'friend' };

  it.each<[string, Partial<Hello>, string, string]>([
    ['another cluster', { clusterId: 'two' }, 'other-cluster', "it belongs to the cluster 'two', this peer to 'c'"],
    ['another protocol version', { version: 99 }, 'other-version', 'version 99'],
    ['another id for the sender', { from: { id: 8, name: 'friend' } }, 'other-list', 'uses the id 8 for itself'],
    ['a hello addressed to another peer', { to: { id: 4, name: 'n4' } }, 'misdirected', "dialed 'n4' at '127.0.0.1:"],
  ])('takes precedence over the failure to dial that peer: %s', async (_, change, reason, detail) => {
    const end = await open(1, { limits });
    end.transport.setPeers([{ ...friend, address: await goneAddress() }]);
    await until('refused', () => faultOf(end, 7)?.reason === 'refused');
    const caller = await new Caller(end.transport.address ?? '').open();
    caller.ws.send(hello(friend, end, change));
    const { reason: said } = await caller.closed;
    expect(faultOf(end, 7)).toMatchObject({ reason, detail: expect.stringContaining(detail) });
    // The close reason reveals no local names.
    expect(said).not.toContain("'");
    // The peer now sends a valid hello.
    await new Caller(end.transport.address ?? '').enter(friend, end);
    expect(faultOf(end, 7)).toMatchObject({ reason: 'refused' });
  });

  it('expires unless it is repeated', async () => {
    const end = await open(1, { limits });
    end.transport.setPeers([{ ...friend, address: await goneAddress() }]);
    const caller = await new Caller(end.transport.address ?? '').open();
    caller.ws.send(hello(friend, end, { clusterId: 'two' }));
    await until('seen', () => faultOf(end, 7)?.reason === 'other-cluster');
    await until('forgotten', () => faultOf(end, 7)?.reason === 'refused');
  });

  it('causes a limited number of warnings and no link state, in a flood of unknown peers', async () => {
    const end = await open(1, { limits });
    for (let i = 0; i < 150; i++) {
      const caller = await new Caller(end.transport.address ?? '').open();
      caller.ws.send(hello({ id: 5, name: `s${i}\n` }, end, { clusterId: `cluster ${i}` }));
      await caller.closed;
    }
    expect(end.journal.lines.filter((line) => line.startsWith('warn'))).toHaveLength(17);
    expect(end.transport.status()).toEqual([]);
  });
});

describe('the link status of two peers', () => {
  it('has no fault when both have connected', async () => {
    const [a, b] = await openPair({ limits });
    expect([faultOf(a, 2), faultOf(b, 1)]).toEqual([undefined, undefined]);
  });

  it("is 'one-way' for as long as one peer cannot dial the other", async () => {
    const [a, b] = [await open(1, { limits }), await open(2, { limits })];
    b.transport.setPeers([{ ...a.peer, address: await goneAddress() }]);
    a.transport.setPeers([b.peer]);
    await until('one-way', () => faultOf(a, 2)?.reason === 'one-way');
    b.transport.setPeers([a.peer]);
    await until('both ways', () => faultOf(a, 2) === undefined && faultOf(b, 1) === undefined);
  });

  it("is 'name-taken' for the listener and the second process, for as long as two share a name", async () => {
    const [a, b] = await openPair({ limits });
    const twin = await open(2, { limits });
    twin.transport.setPeers([a.peer]);
    await until('both know', () => [faultOf(a, 2), faultOf(twin, 1)].every((f) => f?.reason === 'name-taken'));
    await twin.transport.close();
    await until('over', () => faultOf(a, 2) === undefined && faultOf(b, 1) === undefined);
  });

  it("is not 'name-taken' when a new connection replaces a dead one", async () => {
    const end = new End(1, { limits: { ...limits, pingIntervalMs: 60_000 } });
    await closeAfterwards(end.transport).start({ ...end.handler, electionTimeoutMs: 100 });
    const friend = { id: 7, name: 'friend' };
    end.transport.setPeers([{ ...friend, address: await goneAddress() }]);
    const dead = await new Caller(end.transport.address ?? '').enter(friend, end);
    dead.ws.pause();
    await new Caller(end.transport.address ?? '').enter(friend, end);
    await pause(2 * limits.closeGraceMs);
    expect(faultOf(end, 7)).toMatchObject({ reason: 'refused' });
    // A connection beside a live one does count as a second process.
    await new Caller(end.transport.address ?? '').enter(friend, end);
    await until('seen', () => faultOf(end, 7)?.reason === 'name-taken');
  });
});

it('a link fault is passed to a registered handler once per change, instead of being logged', async () => {
  const told: string[] = [];
  const a = await open(1, { limits }, (id, fault) => void told.push(`${id} ${fault?.reason ?? 'in order'}`));
  const b = await open(2, { limits });
  const { port } = b;
  await b.transport.close();
  a.transport.setPeers([{ id: 2, name: 'n2', address: `ws://127.0.0.1:${port}` }]);
  await until('many dials', () => a.unreachable.length > 8);
  expect(told).toEqual(['2 refused']);
  expect(a.journal.lines.filter((line) => line.startsWith('warn'))).toEqual([]);
  const again = await open(2, { limits, listen: { port } });
  again.transport.setPeers([a.peer]);
  await until('told', () => told.length > 1);
  expect(told).toEqual(['2 refused', '2 in order']);
});

it("a transport reports the fault 'not-listening' until the application's server listens", async () => {
  const server = createHttpServer();
  const told: string[] = [];
  await open(1, { limits, listen: { server, path: '/raft' }, insecure: true }, (id, fault) => {
    told.push(`${id} ${fault?.reason ?? 'in order'}`);
  });
  await until('told', () => told.length === 1);
  await listen(server);
  await until('taken back', () => told.length === 2);
  expect(told).toEqual(['1 not-listening', '1 in order']);
});

it('a second node:cluster worker on the same port fails with ERR_LISTEN', async () => {
  const built = new URL('../dist/index.js', import.meta.url).href;
  // Both ask for the same port by its number: only then would they share it.
  const free = await open(9);
  const { port } = free;
  await free.transport.close();
  const program = `
    import cluster from 'node:cluster';
    import { WsTransport } from '${built}';
    const none = () => undefined;
    if (cluster.isPrimary) {
      const first = cluster.fork();
      first.once('message', () => {
        const second = cluster.fork();
        second.once('message', ({ code, message }) => {
          console.log(code, message);
          first.kill();
          second.kill();
        });
      });
    } else {
      const transport = new WsTransport({ listen: { port: ${port} } });
      const handler = { self: { id: 1, name: 'n1', address: '' }, clusterId: 'c', onMessages: none, onBytes: none };
      transport.start({ ...handler, onSnapshot: async () => none(), onUnreachable: none }).then(
        () => process.send({ code: 'listens' }),
        ({ code, message }) => process.send({ code, message }),
      );
    }`;
  const folder = await mkdtemp(path.join(tmpdir(), 'coterie-workers-'));
  closeAfterwards({ close: () => rm(folder, { recursive: true }) });
  const file = path.join(folder, 'workers.mjs');
  await writeFile(file, program);
  const child = spawn(process.execPath, [file], { stdio: ['ignore', 'pipe', 'inherit'] });
  let out = '';
  child.stdout.on('data', (chunk: Buffer) => (out += chunk.toString()));
  await once(child, 'close');
  expect(out).toMatch(/^ERR_LISTEN .*EADDRINUSE.*its own port/);
});
