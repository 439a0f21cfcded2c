import { temporaryPaths } from '@coterie/test-support/temporary-paths';
import { once } from 'node:events';
import fs from 'node:fs';
import { createServer } from 'node:http';
import { Server } from 'socket.io';
import { Adapter } from 'socket.io-adapter';
import { afterAll, beforeAll, describe, expect, test, vi } from 'vitest';
import { openStore, restoreStore } from 'coterie/mvcc';
import { createAdapter } from 'coterie/socket.io';
import { recovery, startClient, startServer } from './socket-servers.js';

const fresh = temporaryPaths();
let root = await openStore({ dir: ':memory:' });
afterAll(() => root.close());
let views = 0;
const view = () => root.namespace(`${views++}/`).withEncoding({ value: 'json' });
const until = <T>(check: () => T) => vi.waitFor(check, { timeout: 20_000, interval: 5 });

async function twoServers(options = {}) {
  const kv = view();
  const [a, b] = [await startServer(kv, options), await startServer(kv, options)];
  return { kv, a, b, ann: await startClient(a), bob: await startClient(b) };
}

test('bad arguments are refused', () => {
  for (const args of [[undefined], [root, { ttlMs: 10 }], [root, { key: 'x' }], [root, { logger: {} }]])
    expect(() => createAdapter(...(args as [never]))).toThrow(
      expect.objectContaining({ code: 'ERR_INVALID_ARGUMENT' }),
    );
});

test('a missing private field of Socket.IO is reported with the tested version', async () => {
  const io = new Server();
  Object.assign(io.sockets, { _onServerSideEmit: undefined });
  expect(() => io.adapter(createAdapter(view()))).toThrow(/_onServerSideEmit.*Socket\.IO 4\.8/);
  const server = await startServer(view());
  server.io.use((socket, next) => {
    Reflect.deleteProperty(socket, 'acks');
    next();
  });
  await startClient(server);
  expect(server.errors).toEqual([expect.stringMatching(/acks.*Socket\.IO 4\.8/)]);
});

describe('broadcasts', () => {
  test('share commits, and leave no keys behind', async () => {
    const { kv, a, b, bob } = await twoServers();
    const before = (await kv.range({ all: true }, { countOnly: true })).revision;
    for (let n = 0; n < 3_000; n++) a.io.emit('n', n);
    await a.adapter.flush();
    expect((await kv.range({ all: true }, { countOnly: true })).revision - before).toBe(3);
    await until(() => expect(bob.events.length).toBe(3_000));
    expect(bob.events.map(([, n]) => n)).toEqual([...Array(3_000).keys()]);
    await Promise.all([a.io.close(), b.io.close()]);
    expect((await kv.range({ all: true }, { countOnly: true })).count).toBe(1);
  });
});

describe('requests', () => {
  test('fetch sockets, also where a server lacks the namespace', async () => {
    const { a, b, ann, bob } = await twoServers();
    b.io.sockets.sockets.get(bob.id)!.data = { avatar: Buffer.from([1]) };
    const sockets = await a.io.fetchSockets();
    expect(sockets.map(({ id, data, rooms }) => [id, data, [...rooms]])).toEqual([
      [ann.id, {}, [ann.id]],
      [bob.id, { avatar: Buffer.from([1]) }, [bob.id]],
    ]);
    expect(await a.io.of('/only-here').fetchSockets()).toEqual([]);
    expect(await a.io.sockets.adapter.serverCount()).toBe(2);
    b.io.sockets.sockets.get(bob.id)!.handshake.auth = { n: 1n };
    await expect(a.io.fetchSockets()).rejects.toThrow('BigInt');
  });

  test('reach other servers, and do not wait for one that departs', async () => {
    const { kv, a, b } = await twoServers();
    const c = await startServer(kv);
    b.io.on('ask', (n: number, ack: (value: number) => void) => ack(n + 1));
    c.io.on('ask', () => void c.io.close());
    expect(await a.io.serverSideEmitWithAck('ask', 1)).toEqual([2]);
    expect(await a.io.serverSideEmitWithAck('without a listener')).toEqual([]);
    b.io.on('tell', () => {
      throw new Error('a bug in the application');
    });
    a.io.serverSideEmit('tell');
    expect(await a.io.serverSideEmitWithAck('ask', 2)).toEqual([3]);
    expect(b.errors).toEqual([expect.stringContaining('a bug in the application')]);
  });

  test('keep their place among broadcasts while a server starts', async () => {
    const kv = view();
    const b = await startServer(kv);
    const seen: number[] = [];
    b.io.on('n', (n: number, ack?: () => void) => (seen.push(n), ack?.()));
    const io = new Server(createServer(), { adapter: createAdapter(kv) });
    const first = io.serverSideEmitWithAck('n', 1);
    io.serverSideEmit('n', 2);
    await until(() => expect(seen).toEqual([1, 2]));
    await Promise.all([first, io.close()]);
  });

  test('count a server once whose adapter was replaced', async () => {
    const { kv, a, b } = await twoServers();
    const adapter = createAdapter(kv);
    b.io.adapter(adapter).on('ask', (ack: (value: number) => void) => ack(1));
    await adapter.flush();
    await until(async () => expect(await a.io.serverSideEmitWithAck('ask')).toEqual([1]));
  });

  test("take no acknowledgement of an unlisted server's client for that of another", async () => {
    const { kv, a, bob } = await twoServers();
    const listed = { prefix: 'socket.io/log/servers/' };
    const before = (await kv.range(listed, { keysOnly: true })).entries.map(({ key }) => key);
    const carl = await startClient(await startServer(kv));
    const { key } = (await kv.range(listed, { keysOnly: true })).entries.find((entry) => !before.includes(entry.key))!;
    carl.socket.on('ask', (ack: (value: string) => void) => ack('carl'));
    // Later than carl, whose server is not listed at the broadcast.
    bob.socket.on('ask', (ack: (value: string) => void) => setTimeout(() => ack('bob'), 100));
    void kv.delete(key);
    expect(await a.io.to([bob.id, carl.id]).timeout(10_000).emitWithAck('ask')).toContain('bob');
  });

  test('find a server whose key was deleted', async () => {
    const { kv, a } = await twoServers();
    await kv.delete({ all: true });
    await until(async () => expect(await a.io.fetchSockets()).toHaveLength(2));
  });
});

describe.each(['new', 'restored'])('connection state recovery on a %s store', (kind) => {
  // A restored store's revisions have 15 digits.
  beforeAll(async () => {
    if (kind === 'new') return;
    const [file, dir] = [fresh(), fresh()];
    await root.backup(fs.createWriteStream(file));
    await root.close();
    await restoreStore(fs.createReadStream(file), { dir });
    root = await openStore({ dir });
  });

  test('restores a session on a server that started later, with each missed event once', async () => {
    const { kv, a, b, ann } = await twoServers(recovery);
    const socket = a.io.sockets.sockets.get(ann.id)!;
    await socket.join('room');
    socket.data = { user: 'ann' };
    socket.emit('seen');
    await until(() => expect(ann.names()).toEqual(['seen']));
    await a.io.close();
    b.io.to('room').emit('missed', Buffer.from([1]));
    b.io.volatile.emit('volatile');
    b.io.except('room').emit('excluded');
    b.io.to('elsewhere').emit('elsewhere');
    await b.adapter.flush();
    const c = await startServer(kv, recovery);
    await ann.reconnect(c);
    b.io.to('room').emit('live');
    await until(() => expect(ann.names()).toEqual(['seen', 'missed', 'live']));
    expect([ann.socket.recovered, ann.socket.id, ann.events[1]![1]]).toEqual([true, ann.id, Buffer.from([1])]);
    expect(c.io.sockets.sockets.get(ann.id)!.data).toEqual({ user: 'ann' });
  });

  test('does not replay what a room received before the client joined it', async () => {
    const { a, b, ann } = await twoServers(recovery);
    const socket = a.io.sockets.sockets.get(ann.id)!;
    await socket.join('room');
    socket.emit('seen');
    await socket.leave('room');
    await until(() => expect(ann.names()).toEqual(['seen']));
    b.io.to('room').emit('earlier, from another server');
    await b.io.fetchSockets();
    a.io.to('room').emit('earlier, not yet committed');
    await socket.join('room');
    ann.drop();
    await ann.reconnect(b);
    const recovered = b.io.sockets.sockets.get(ann.id)!;
    ann.drop();
    b.io.to('room').emit('missed');
    await recovered.join('room');
    await ann.reconnect(a);
    expect(ann.names()).toEqual(['seen', 'missed']);
  });

  test('adds one listener to a connection with a dozen namespaces', async () => {
    const server = await startServer(view(), recovery);
    const { socket, id } = await startClient(server);
    const namespaces = Array.from({ length: 12 }, (_, at) => server.io.of(`/${at}`));
    for (const { name } of namespaces) socket.io.socket(name);
    await until(() => expect(namespaces.every(({ sockets }) => sockets.size === 1)).toBe(true));
    expect(server.io.sockets.sockets.get(id)!.conn.listenerCount('heartbeat')).toBe(1);
  });

  test('loses and repeats nothing while a client moves between busy servers with slow middlewares', async () => {
    const { a, b, ann } = await twoServers({ connectionStateRecovery: { skipMiddlewares: false } });
    for (const { io } of [a, b]) io.use((_socket, next) => void setTimeout(next, 5));
    let sent = 0;
    const timer = setInterval(() => [a.io.emit('a', sent), b.io.emit('b', sent++)], 1);
    for (const server of [b, b, a, b, a, a]) {
      const count = ann.events.length;
      await until(() => expect(ann.events.length).toBeGreaterThan(count));
      ann.drop();
      await until(() => expect(a.io.sockets.sockets.has(ann.id) || b.io.sockets.sockets.has(ann.id)).toBe(false));
      await ann.reconnect(server);
      expect(ann.socket.recovered).toBe(true);
    }
    clearInterval(timer);
    await until(() => expect(ann.events.length).toBeGreaterThanOrEqual(2 * sent));
    for (const name of ['a', 'b'])
      expect(ann.events.flatMap(([event, n]) => (event === name ? [n] : []))).toEqual([...Array(sent).keys()]);
  });

  test('restores a session for only one of two attempts, and frees it if that socket never connects', async () => {
    const { a, b, ann } = await twoServers(recovery);
    a.io.emit('seen');
    await until(() => expect(ann.events.length).toBeGreaterThan(0));
    a.io.volatile.emit('typing', 'bob');
    await until(() => expect(ann.names().at(-1)).toBe('typing'));
    ann.drop();
    await until(() => expect(a.io.sockets.sockets.size).toBe(0));
    const { _pid, _lastOffset } = ann.socket as unknown as Record<string, string>;
    const adapters = [a.io.sockets.adapter, b.io.sockets.adapter];
    const sessions = await Promise.all(adapters.map((adapter) => adapter.restoreSession(_pid!, _lastOffset!)));
    expect(sessions.filter((session) => session !== null)).toHaveLength(1);
    for (const adapter of adapters) adapter.delAll(ann.id);
    await ann.reconnect(b);
    expect(ann.socket.recovered).toBe(true);
  });

  test('takes a session from a server that has not noticed the disconnection', async () => {
    const { a, b, ann } = await twoServers(recovery);
    a.io.emit('seen');
    await until(() => expect(ann.names()).toEqual(['seen']));
    const { _pid, _lastOffset } = ann.socket as unknown as Record<string, string>;
    expect(await b.io.sockets.adapter.restoreSession(_pid!, _lastOffset!)).toMatchObject({ sid: ann.id });
    expect(a.io.sockets.sockets.size).toBe(0);
  });

  test('restores a client whose last event is older than the backlog', async () => {
    const { kv, a, ann } = await twoServers({ ...recovery, pingInterval: 10 });
    for (const room of [ann.id, 'elsewhere', 'elsewhere']) {
      a.io.to(room).emit('event');
      await a.adapter.flush();
    }
    await a.io.fetchSockets();
    const { conn } = a.io.sockets.sockets.get(ann.id)!;
    for (let pongs = 0; pongs < 2; pongs++) await once(conn, 'heartbeat');
    await a.io.close();
    await root.compact((await kv.put('other', 1)).revision);
    await ann.reconnect(await startServer(kv, recovery));
    expect([ann.socket.recovered, ann.names()]).toEqual([true, ['event']]);
  });

  test('makes a client reconnect whose dynamic namespace was removed while it connected', async () => {
    const server = await startServer(view(), { ...recovery, cleanupEmptyChildNamespaces: true });
    let before = () => undefined as unknown;
    server.io.of(/room/).use((_socket, next) => {
      before();
      next();
    });
    await startClient(server, '/room');
    let successor: unknown;
    before = () => {
      server.io.of('/room').local.disconnectSockets();
      successor = server.io.of('/room');
    };
    const { socket } = await startClient(server, '/room');
    await until(() => expect(socket.connected).toBe(false));
    expect([socket.active, server.io.of('/room') === successor]).toEqual([true, true]);
  });

  test('restores a client that connected before its server followed the log', async () => {
    const kv = view();
    const io = new Server(createServer(), { adapter: createAdapter(kv), ...recovery });
    const { adapter } = io.sockets;
    const delivered = vi.spyOn(Adapter.prototype, 'broadcast');
    io.emit('welcome');
    const offset = delivered.mock.calls[0]![0].data.at(-1);
    delivered.mockRestore();
    await io.fetchSockets();
    io.emit('missed');
    adapter.persistSession({ sid: 's', pid: 'p', rooms: [], data: {} });
    await io.close();
    const client = await startClient(await startServer(kv, recovery), '/', { pid: 'p', offset });
    expect([client.id, client.names()]).toEqual(['s', ['missed']]);
  });

  test('replays the events of a server without recovery, but not to a client that a middleware refuses', async () => {
    const { kv, a, ann } = await twoServers({ connectionStateRecovery: { skipMiddlewares: false } });
    const worker = await startServer(kv);
    a.io.emit('seen');
    await until(() => expect(ann.names()).toEqual(['seen']));
    ann.drop();
    await until(() => expect(a.io.sockets.sockets.size).toBe(0));
    worker.io.emit('missed');
    await worker.adapter.flush();
    let attempts = 0;
    a.io.use((_socket, next) => next(attempts++ === 0 ? new Error('banned') : undefined));
    await expect(ann.reconnect(a)).rejects.toThrow('banned');
    expect(ann.socket.receiveBuffer).toEqual([]);
    await ann.reconnect(a);
    expect(ann.names()).toEqual(['seen', 'missed']);
  });

  test('logs a session that is too large, without failing flush', async () => {
    const { a, ann } = await twoServers(recovery);
    a.io.sockets.adapter.persistSession({ sid: ann.id, pid: 'p', rooms: [], data: 'x'.repeat(2 ** 20) });
    await a.adapter.flush();
    await until(() => expect(a.errors).toEqual([expect.stringContaining('cannot save a session')]));
  });

  test('keeps direct events and their callbacks in order', async () => {
    const { a, ann } = await twoServers(recovery);
    const socket = a.io.sockets.sockets.get(ann.id)!;
    ann.socket.on('ask', (ack: (value: number) => void) => ack(1));
    expect(await socket.emitWithAck('ask')).toBe(1);
    socket.emit('bye');
    socket.disconnect();
    await until(() => expect(ann.names()).toEqual(['ask', 'bye']));
  });

  test('refuses a session that was used, and one whose events are compacted', async () => {
    const { kv, a, b, ann, bob } = await twoServers(recovery);
    a.io.emit('seen');
    await until(() => expect([ann.events.length, bob.events.length]).toEqual([1, 1]));
    const { _pid, _lastOffset } = ann.socket as unknown as Record<string, string>;
    for (const client of [ann, bob]) client.drop();
    await until(() => expect(a.io.sockets.sockets.size + b.io.sockets.sockets.size).toBe(0));
    await ann.reconnect(b);
    expect(ann.socket.recovered).toBe(true);
    b.io.disconnectSockets();
    expect(await b.io.sockets.adapter.restoreSession(_pid!, _lastOffset!)).toBeNull();
    expect(await b.io.sockets.adapter.restoreSession('x'.repeat(100_000), 'not an offset')).toBeNull();
    a.io.emit('of which the first frame is compacted', 'x'.repeat(1_200_000));
    await a.adapter.flush();
    await root.compact((await kv.put('other', 1)).revision - 2);
    await bob.reconnect(await startServer(kv, recovery));
    expect([bob.socket.recovered, bob.names()]).toEqual([false, ['seen']]);
  });
});
