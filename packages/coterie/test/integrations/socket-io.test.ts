import { randomBytes } from 'node:crypto';
import { afterAll, describe, expect, test, vi } from 'vitest';
import { openStore } from '../../src/mvcc.js';
import { createAdapter } from '../../src/socket.io.js';
import { recovery, startClient, startServer } from './socket-servers.js';

const root = await openStore();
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

describe('broadcasts', () => {
  test('follow rooms, exclusions, namespaces and the local flag, in call order', async () => {
    const { a, b, ann, bob } = await twoServers();
    b.io.of('/admin');
    const admin = await startClient(b, '/admin');
    const room = `\0\t\n/\ud800${'x'.repeat(10_000)}`;
    a.io.in(bob.id).socketsJoin(room);
    a.io.to(room).emit('room');
    a.io.except(room).emit('others');
    a.io.local.emit('local');
    a.io.of('/admin').emit('admin');
    a.io.socketsLeave(room);
    a.io.to(room).emit('nobody');
    a.io.emit('all');
    a.io.disconnectSockets();
    await until(() => expect([ann.socket.connected, bob.socket.connected]).toEqual([false, false]));
    expect([ann.names(), bob.names(), admin.names()]).toEqual([['others', 'local', 'all'], ['room', 'all'], ['admin']]);
  });

  test('arrive on other servers as on their own, also binary, large and odd data', async () => {
    const { a, ann, bob } = await twoServers();
    const large = randomBytes(2_500_000);
    const data = {
      ...(JSON.parse('{"__proto__": 1}') as object),
      bytes: [Buffer.from([0, 255]), new Uint16Array([1, 2]).subarray(1), new ArrayBuffer(2), Buffer.alloc(0)],
      texts: ['\0', '\0\0', '\0AAAA', '\\u0000', '\ud800', 'a\nb', new Date(0)],
    };
    a.io.emit('odd', data);
    data.texts.push('changed afterwards');
    a.io.emit('large', large, 'é'.repeat(400_000));
    await until(() => expect([ann.events.length, bob.events.length]).toEqual([2, 2]));
    expect(bob.events[0]).toEqual(ann.events[0]);
    expect(large.equals(bob.events[1]![1] as Buffer) && bob.events[1]![2] === ann.events[1]![2]).toBe(true);
  });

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
  test('collect acknowledgements, also binary ones, and time out without one', async () => {
    const { a, ann, bob } = await twoServers();
    ann.socket.on('ask', (ack: (value: unknown) => void) => ack('ann'));
    bob.socket.on('ask', (ack: (value: unknown) => void) => ack(Buffer.from('bob')));
    expect(await a.io.timeout(10_000).emitWithAck('ask')).toEqual(expect.arrayContaining(['ann', Buffer.from('bob')]));
    expect(await a.io.local.timeout(10_000).emitWithAck('ask')).toEqual(['ann']);
    expect(await a.io.to('empty').timeout(10_000).emitWithAck('ask')).toEqual([]);
    await expect(a.io.timeout(50).emitWithAck('unanswered')).rejects.toThrow('timed out');
  });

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
    b.io.sockets.sockets.get(bob.id)!.data = { n: 1n };
    await expect(a.io.fetchSockets()).rejects.toThrow('BigInt');
  });

  test('reach other servers, and do not wait for one that departs', async () => {
    const { kv, a, b } = await twoServers();
    const c = await startServer(kv);
    b.io.on('ask', (n: number, ack: (value: number) => void) => ack(n + 1));
    c.io.on('ask', () => void c.io.close());
    expect(await a.io.serverSideEmitWithAck('ask', 1)).toEqual([2]);
    b.io.on('tell', () => {
      throw new Error('a bug in the application');
    });
    a.io.serverSideEmit('tell');
    expect(await a.io.serverSideEmitWithAck('ask', 2)).toEqual([3]);
    expect(b.errors).toEqual([expect.stringContaining('a bug in the application')]);
  });

  test('find a server whose key was deleted', async () => {
    const { kv, a } = await twoServers();
    await kv.delete({ all: true });
    await until(async () => expect(await a.io.fetchSockets()).toHaveLength(2));
  });
});

describe('connection state recovery', () => {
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
    expect(await b.io.sockets.adapter.restoreSession(_pid!, _lastOffset!)).toBeNull();
    expect(await b.io.sockets.adapter.restoreSession('x'.repeat(100_000), 'not an offset')).toBeNull();
    for (const name of ['compacted', 'kept']) {
      a.io.emit(name);
      await a.adapter.flush();
    }
    await root.compact((await kv.put('other', 1)).revision);
    await bob.reconnect(await startServer(kv, recovery));
    expect([bob.socket.recovered, bob.names()]).toEqual([false, ['seen']]);
  });
});
