import { createServer, type AddressInfo } from 'node:net';
import { describe, expect, it } from 'vitest';
import { WebSocketServer, type WebSocket } from 'ws';
import { encodeWelcome, protocolVersion } from '../src/wire/hello.js';
import { beat, Caller, closeAfterwards, listen, open, openPair, openWired, pause, quick, until } from './ends.js';
import { TcpProxy } from './tcp-proxy.js';

const limits = quick;

/** A listener that sends the welcome, and leaves the rest to the test. */
async function greeter(name: string, id: number, welcomed: (ws: WebSocket) => void = () => undefined) {
  const server = new WebSocketServer({ port: 0, host: '127.0.0.1', perMessageDeflate: false });
  await new Promise((resolve) => server.once('listening', resolve));
  const [sockets, frames]: [WebSocket[], Buffer[]] = [[], []];
  server.on('connection', (ws) => {
    sockets.push(ws);
    ws.on('error', () => undefined);
    ws.once('message', () => {
      ws.on('message', (data: Buffer) => frames.push(data));
      const none = new Uint8Array();
      ws.send(encodeWelcome({ version: protocolVersion, from: { id, name }, incarnation: none, proof: none }));
      welcomed(ws);
    });
  });
  closeAfterwards({
    close: () => {
      for (const ws of sockets) ws.terminate();
      return new Promise((resolve) => server.close(resolve));
    },
  });
  return { address: `ws://127.0.0.1:${(server.address() as AddressInfo).port}`, sockets, frames };
}

/** A random source that always returns the largest value, and records the bounds. */
function drawing(drawn: number[]): { nextInt(n: number): number } {
  return {
    nextInt: (n) => {
      drawn.push(n);
      return n - 1;
    },
  };
}

async function portOfNobody(): Promise<number> {
  const server = createServer();
  await new Promise<void>((resolve) => void server.listen(0, '127.0.0.1', resolve));
  const { port } = server.address() as AddressInfo;
  await new Promise((resolve) => server.close(resolve));
  return port;
}

describe('what a transport sends to a peer in one event-loop iteration', () => {
  it('is batched into one frame of Raft messages, followed by one frame of opaque bytes', async () => {
    const { address, frames } = await greeter('n2', 2);
    const a = await open(1, { limits });
    a.transport.setPeers([{ id: 2, name: 'n2', address }]);
    await until('it connects', () => a.transport.status()[0]?.state === 'connected');
    for (let i = 0; i < 50; i++) a.transport.send(2, [beat(1, 2, i), beat(1, 2, i)]);
    for (let i = 0; i < 50; i++) a.transport.sendBytes(2, Uint8Array.of(i));
    await until('the frames arrive', () => frames.length === 2);
    await pause(20);
    expect(frames.map((frame) => frame[0])).toEqual([0xdc, 0xc1]);
  });

  it('is split at the frame limit, and a single oversized message is dropped and reported', async () => {
    const [a, b] = await openPair({ limits: { ...limits, maxFrameBytes: 300_000, snapshotChunkBytes: 1000 } });
    const entries = (bytes: number) => [{ term: 1, index: 1, kind: 'normal' as const, data: new Uint8Array(bytes) }];
    const propose = (bytes: number) =>
      ({ type: 'propose', group: 0, from: 1, to: 2, term: 1, entries: entries(bytes) }) as const;
    a.transport.send(2, [propose(40_000), propose(40_000), propose(400_000), beat(1, 2, 1), propose(40_000)]);
    a.transport.sendBytes(2, new Uint8Array(400_000));
    a.transport.sendBytes(2, new Uint8Array(40_000));
    a.transport.sendBytes(2, new Uint8Array(40_000));
    await until('what fits arrives', () => b.bytes.length === 2);
    expect(b.batches).toEqual([1, 2, 1]);
    expect(b.beats).toEqual([1]);
    expect(a.unreachable).toEqual([[2, 'overflow']]);
  });
});

describe('a link', () => {
  it('buffers messages while it connects', async () => {
    const [a, b] = [await open(1, { limits }), await open(2, { limits })];
    b.transport.setPeers([a.peer]);
    a.transport.setPeers([b.peer]);
    for (let i = 1; i <= 3; i++) a.beat(b, i);
    await until('it arrives', () => b.beats.length === 3);
    expect(b.beats).toEqual([1, 2, 3]);
  });

  it("reports 'lost' and reconnects after its connection is cut", async () => {
    const { a, b, wire } = await openWired(limits);
    for (let round = 1; round <= 5; round++) {
      await until('connected', () => a.state(b) === 'connected');
      a.beat(b, round);
      await until('heard', () => b.beats.includes(round));
      wire.cut();
      await until('told', () => a.unreachable.length >= round);
    }
    expect(a.unreachable.every(([id, reason]) => id === 2 && reason === 'lost')).toBe(true);
  });

  it("reports 'lost' and then 'refused' when its peer has stopped, without waiting for the backoff", async () => {
    const [a, b] = await openPair({ limits: { ...limits, backoffBaseMs: 60_000, backoffCapMs: 60_000 } });
    // Long enough to count as a good connection, which is dialled again at once.
    await pause(3 * limits.pingIntervalMs);
    await b.transport.close();
    await until('told', () => a.unreachable.length === 2);
    expect(a.unreachable).toEqual([
      [2, 'lost'],
      [2, 'refused'],
    ]);
  });

  it('backs off exponentially from a server that accepts and immediately closes connections', async () => {
    const rude = createServer((socket) => socket.on('error', () => undefined).destroy());
    const port = await listen(rude);
    const drawn: number[] = [];
    const a = await open(1, { limits: { ...limits, backoffBaseMs: 4, backoffCapMs: 30 }, random: drawing(drawn) });
    a.transport.setPeers([{ id: 2, name: 'n2', address: `ws://127.0.0.1:${port}` }]);
    await until('six dials', () => drawn.length >= 6);
    expect(drawn.slice(0, 6)).toEqual([5, 9, 17, 31, 31, 31]);
  });

  it('backs off from a peer that disconnects after its welcome, until a connection is stable', async () => {
    let moody = true;
    const { address, sockets } = await greeter('n2', 2, (ws) => {
      if (moody) ws.close(1000);
    });
    const drawn: number[] = [];
    const a = await open(1, { limits: { ...limits, backoffBaseMs: 4, backoffCapMs: 30 }, random: drawing(drawn) });
    a.transport.setPeers([{ id: 2, name: 'n2', address }]);
    await until('six dials', () => drawn.length >= 6);
    expect(drawn.slice(0, 6)).toEqual([5, 9, 17, 31, 31, 31]);
    moody = false;
    await until('connected', () => a.transport.status()[0]?.state === 'connected');
    await pause(4 * limits.pingIntervalMs);
    expect(a.transport.status()[0]?.state).toBe('connected');
    drawn.length = 0;
    moody = true;
    sockets.at(-1)?.terminate();
    await until('two waits', () => drawn.length >= 2);
    expect(drawn.slice(0, 2)).toEqual([5, 9]);
  });

  it('skips the backoff when a peer that was down connects', async () => {
    const patient = { ...limits, backoffBaseMs: 60_000, backoffCapMs: 60_000 };
    const a = await open(1, { limits: patient, random: drawing([]) });
    const port = await portOfNobody();
    a.transport.setPeers([{ id: 2, name: 'n2', address: `ws://127.0.0.1:${port}` }]);
    await until('it waits', () => a.transport.status()[0]?.state === 'waiting');
    const b = await open(2, { limits, listen: { port } });
    b.transport.setPeers([a.peer]);
    await until('both connect', () => a.state(b) === 'connected' && b.state(a) === 'connected');
  });

  it('redials all unreachable peers as soon as one of them is back', async () => {
    const patient = { ...limits, backoffBaseMs: 60_000, backoffCapMs: 60_000 };
    const a = await open(1, { limits: patient, random: drawing([]) });
    const ports = [await portOfNobody(), await portOfNobody()];
    a.transport.setPeers(ports.map((port, i) => ({ id: i + 2, name: `n${i + 2}`, address: `ws://127.0.0.1:${port}` })));
    await until('it waits for both', () => a.transport.status().every(({ state }) => state === 'waiting'));
    const [b, c] = [
      await open(2, { limits, listen: { port: ports[0]! } }),
      await open(3, { listen: { port: ports[1]! } }),
    ];
    // It accepts the caller, but cannot dial it.
    c.transport.setPeers([{ ...a.peer, address: `ws://127.0.0.1:${await portOfNobody()}` }]);
    b.transport.setPeers([a.peer]);
    await until('both are reached', () => a.state(b) === 'connected' && a.state(c) === 'connected');
  });

  it('keeps its backoff for a peer that disconnected immediately, even if that peer connects', async () => {
    const patient = { ...limits, backoffBaseMs: 60_000, backoffCapMs: 60_000 };
    const { address, sockets } = await greeter('n2', 2, (ws) => ws.close(1000));
    const a = await open(1, { limits: patient, random: drawing([]) });
    a.transport.setPeers([{ id: 2, name: 'n2', address }]);
    await until('it waits', () => sockets.length === 1 && a.transport.status()[0]?.state === 'waiting');
    await new Caller(a.transport.address!).enter({ id: 2, name: 'n2' }, a);
    await pause(50);
    expect(sockets).toHaveLength(1);
  });

  it('detects silent packet loss at both ends, and reconnects when it ends', async () => {
    const { a, b, wire } = await openWired(limits);
    await until('connected', () => a.state(b) === 'connected' && b.transport.status()[0]?.heard === true);
    await pause(10 * limits.pingIntervalMs);
    expect(a.unreachable).toEqual([]);
    wire.freeze();
    await until('the sender notices', () => a.unreachable.some(([, reason]) => reason === 'lost'));
    await until('the receiver notices', () => b.transport.status()[0]?.heard === false);
    wire.thaw();
    await until('it comes back', () => a.state(b) === 'connected');
    a.beat(b, 99);
    await until('it carries', () => b.beats.includes(99));
  });

  it('drops data for a slow peer above highWaterBytes, and reports it at most once per iteration', async () => {
    const { address, sockets } = await greeter('n2', 2);
    const highWaterBytes = 1 << 20;
    const a = await open(1, { limits: { ...limits, pingIntervalMs: 60_000, highWaterBytes } });
    a.transport.setPeers([{ id: 2, name: 'n2', address }]);
    await until('connected', () => a.transport.status()[0]?.state === 'connected');
    sockets[0]?.pause();
    const piece = new Uint8Array(100_000);
    let largest = 0;
    for (let turn = 0; turn < 400; turn++) {
      for (let i = 0; i < 4; i++) a.transport.sendBytes(2, piece);
      largest = Math.max(largest, a.transport.status()[0]?.backlogBytes ?? 0);
      await new Promise(setImmediate);
    }
    expect(a.unreachable.length).toBeGreaterThan(10);
    expect(a.unreachable.length).toBeLessThanOrEqual(400);
    expect(new Set(a.unreachable.map(([, reason]) => reason))).toEqual(new Set(['overflow']));
    expect(largest).toBeGreaterThan(highWaterBytes / 2);
    expect(largest).toBeLessThan(highWaterBytes + 2 * piece.length);
    sockets[0]?.resume();
    await until('it drains', () => (a.transport.status()[0]?.backlogBytes ?? 1) === 0);
  });

  it('reconnects when setPeers gives its peer a new address', async () => {
    const [a, b] = await openPair({ limits });
    const wire = closeAfterwards(new TcpProxy(b.port));
    a.transport.setPeers([{ ...b.peer, address: `ws://127.0.0.1:${await wire.listen()}` }]);
    await until('connected again', () => a.state(b) === 'connected' && wire.connections === 1);
    a.beat(b, 1);
    await until('heard', () => b.beats.includes(1));
  });

  it('logs why it cannot connect once, not for every dial', async () => {
    const [a, b] = [await open(1, { limits }), await open(2, { limits })];
    a.transport.setPeers([b.peer]);
    await until('many dials', () => a.unreachable.length > 8);
    expect(a.journal.lines.filter((line) => line.startsWith('warn cannot connect'))).toHaveLength(1);
    expect(a.journal.lines.join('\n')).toContain('4003 not listed here');
    expect(a.unreachable.every(([, reason]) => reason === 'unreachable')).toBe(true);
  });

  it("gives up an unanswered dial after connectTimeoutMs, and reports 'unreachable'", async () => {
    const mute = createServer((socket) => socket.on('error', () => undefined).resume());
    const port = await listen(mute);
    const a = await open(1, { limits: { ...limits, connectTimeoutMs: 100 } });
    a.transport.setPeers([{ id: 2, name: 'n2', address: `ws://127.0.0.1:${port}` }]);
    await until('told', () => a.unreachable.length > 1);
    expect(a.unreachable[0]).toEqual([2, 'unreachable']);
    await a.transport.close();
  });
});

it('a handler that throws breaks neither the link nor the process', async () => {
  const [a, b] = await openPair({ limits });
  b.onBeat = (context) => {
    if (context === 1) throw new Error('a bug above');
  };
  a.beat(b, 1);
  await until('it arrives', () => b.beats.includes(1));
  a.beat(b, 2);
  await until('the next arrives', () => b.beats.includes(2));
  expect(b.journal.lines.join('\n')).toContain('a transport handler threw');
  expect(a.unreachable).toEqual([]);
});

describe('a peer that refused a dial because it does not list the caller yet', () => {
  it('is not redialed when other links recover, but as soon as it connects to the caller', async () => {
    const slow = { limits: { ...limits, backoffCapMs: 30_000 } };
    const [a, joiner, other] = [await open(1, slow), await open(2, slow), await open(3, slow)];
    const refusals = () => joiner.journal.lines.filter((line) => line.includes('connection refused')).length;
    const failures = () => a.journal.lines.filter((line) => line.includes('cannot connect') && line.includes('"n2"'));
    a.transport.setPeers([joiner.peer, other.peer]);
    await until('it is refused', () => refusals() > 0 && failures().length > 0);
    other.transport.setPeers([a.peer]);
    await until('the other link connects', () => a.state(other) === 'connected');
    await pause(50);
    expect(failures()).toHaveLength(1);
    joiner.transport.setPeers([a.peer]);
    await until('the link connects', () => a.state(joiner) === 'connected');
  });
});
