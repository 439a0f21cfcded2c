import { Server } from 'socket.io';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { createChannelAdapter } from 'coterie/socket.io';
import { loggingStore, recovery, startChannelServer, startClient } from './socket-servers.js';

const until = <T>(check: () => T) => vi.waitFor(check, { timeout: 20_000, interval: 5 });
const refusal = (text: string): unknown =>
  expect.objectContaining({ code: 'ERR_INVALID_ARGUMENT', message: expect.stringContaining(text) });

async function twoServers(options = {}) {
  const { kv, errors } = await loggingStore();
  const a = await startChannelServer(kv, options);
  const b = await startChannelServer(kv, options);
  return { kv, errors, a, b, ann: await startClient(a), bob: await startClient(b) };
}

/** Counts the running intervals, of which the base class has one for each adapter. */
function countIntervals(): () => number {
  const started = vi.spyOn(globalThis, 'setInterval');
  const stopped = vi.spyOn(globalThis, 'clearInterval');
  onTestFinished(() => void vi.restoreAllMocks());
  return () => started.mock.results.filter(({ value }) => !stopped.mock.calls.some(([each]) => each === value)).length;
}

test('bad arguments are refused', async () => {
  const { kv } = await loggingStore();
  const create = createChannelAdapter as (...args: unknown[]) => unknown;
  expect(() => create(undefined)).toThrow(refusal('kv must be'));
  expect(() => create(Promise.resolve(kv))).toThrow(refusal('promise'));
  expect(() => create(kv, { prefix: 'chat/' })).toThrow(refusal('kv.namespace'));
});

test('an old socket.io-adapter is refused, and createAdapter still works with it', async () => {
  const { kv } = await loggingStore();
  const { Adapter } = await import('socket.io-adapter');
  vi.resetModules();
  vi.doMock('socket.io-adapter', () => ({ Adapter, ClusterAdapterWithHeartbeat: undefined }));
  onTestFinished(() => vi.doUnmock('socket.io-adapter'));
  const entry = await import('../src/socket.io.js');
  expect(() => entry.createChannelAdapter(kv)).toThrow(refusal('Socket.IO 4.8'));
  expect(entry.createAdapter(kv)).toBeTypeOf('function');
});

describe('broadcasts', () => {
  test('keep their order, store nothing, and stay in their namespace of the store', async () => {
    const { kv, a, bob } = await twoServers();
    const other = await startClient(await startChannelServer(kv.namespace('other/')));
    const { revision } = await kv.range({ all: true });
    for (let n = 0; n < 3_000; n++) a.io.emit('n', n);
    await until(() => expect(bob.events.map(([, n]) => n)).toEqual([...Array(3_000).keys()]));
    expect([other.events, await kv.range({ all: true })]).toMatchObject([[], { revision, entries: [] }]);
  });

  test('reach local sockets before a later call on a socket', async () => {
    const { a, ann } = await twoServers();
    const socket = a.io.sockets.sockets.get(ann.id)!;
    a.io.socketsJoin('room');
    expect(socket.rooms).toContain('room');
    a.io.to('room').emit('first');
    socket.emit('second');
    await until(() => expect(ann.names()).toEqual(['first', 'second']));
  });

  test('honor toJSON, and keep a lone string that looks like binary data', async () => {
    const { a, ann, bob } = await twoServers();
    const user = { name: 'ann', password: 'secret', toJSON: () => ({ name: 'ann' }) };
    a.io.emit('user', user);
    a.io.emit('text', '\0AAAA');
    await until(() => expect([ann.events.length, bob.events.length]).toEqual([2, 2]));
    expect(bob.events).toEqual([
      ['user', { name: 'ann' }],
      ['text', '\0AAAA'],
    ]);
  });

  test('that cannot be sent reach local clients, and are logged', async () => {
    const { a, ann, bob, errors } = await twoServers();
    a.io.emit('huge', 'x'.repeat(17 * 2 ** 20));
    a.io.serverSideEmit('odd', 1n);
    a.io.emit('small');
    await until(() => expect([ann.names(), bob.names()]).toEqual([['huge', 'small'], ['small']]));
    expect(errors).toEqual([expect.stringContaining('no JSON form'), expect.stringContaining('messageBytes')]);
  });

  test('get no offset with connectionStateRecovery, which is reported', async () => {
    const { a, bob, errors } = await twoServers(recovery);
    a.io.emit('news', 1);
    await until(() => expect(bob.events).toEqual([['news', 1]]));
    expect(errors[0]).toContain('connectionStateRecovery has no effect');
  });

  const everyone = '"opts":{"rooms":[],"except":[]}';
  test.each([
    [`2 x [3,{${everyone},"packet":{"type":2,"data":["bad"]}}]`, 'version 2'],
    ['hello', 'no version'],
    ['1 x [3,', 'not valid JSON'],
    ['1 x null', 'malformed'],
    ['1 x [99,{}]', 'malformed'],
    ['1 x [6,{"opts":{}}]', 'malformed'],
    [`1 x [3,{${everyone},"packet":{"type":2}}]`, 'malformed'],
  ])('go on after the message %s is skipped', async (text, reason) => {
    const { kv, a, bob, errors } = await twoServers();
    await kv.publish('~socket.io/%2F/all', text);
    await kv.publish('~socket.io/%2F/all', `1 emitter [3,{${everyone},"packet":{"type":2,"data":["good"]}}]`);
    await until(() => expect(bob.names()).toEqual(['good']));
    expect([errors[0], await a.io.sockets.adapter.serverCount()]).toEqual([expect.stringContaining(reason), 2]);
  });
});

describe('requests', () => {
  test('of a server that has just started reach the others', async () => {
    const { kv, a, b, ann, bob } = await twoServers();
    for (const { io } of [a, b]) io.on('ask', (ack: (value: number) => void) => ack(1));
    for (const { socket } of [ann, bob]) socket.on('ask', (ack: (value: number) => void) => ack(2));
    const io = new Server({ adapter: createChannelAdapter(kv) });
    const answers = [io.fetchSockets(), io.serverSideEmitWithAck('ask'), io.timeout(10_000).emitWithAck('ask')];
    expect(await Promise.all(answers)).toMatchObject([{ length: 2 }, [1, 1], [2, 2]]);
  });

  test('do not wait for a server that lacks the namespace or departs', async () => {
    const { kv, a, b, errors } = await twoServers();
    const c = await startChannelServer(kv);
    expect(await a.io.of('/only-here').fetchSockets()).toEqual([]);
    b.io.on('ask', (n: number, ack: (value: number) => void) => ack(n + 1));
    c.io.on('ask', () => void c.io.close());
    b.io.on('tell', () => {
      throw new Error('a bug in the application');
    });
    a.io.serverSideEmit('tell');
    expect(await a.io.serverSideEmitWithAck('ask', 1)).toEqual([2]);
    expect(errors).toEqual([expect.stringContaining('a bug in the application')]);
  });

  test('count a server once whose adapter was replaced', async () => {
    const { kv, a, b } = await twoServers();
    b.io.adapter(createChannelAdapter(kv)).on('ask', (ack: (value: number) => void) => ack(1));
    await until(async () => expect(await a.io.serverSideEmitWithAck('ask')).toEqual([1]));
    expect(await kv.subscribers({ prefix: '~socket.io/%2F/to/' })).toHaveLength(2);
  });
});

describe('closing', () => {
  test('a dynamic namespace lets its last disconnect handler work, and leaves nothing behind', async () => {
    const { kv, a, b, errors } = await twoServers({ cleanupEmptyChildNamespaces: true });
    for (const { io } of [a, b])
      io.of(/room/).on('connection', (socket) => {
        socket.on('disconnect', async () => socket.nsp.emit('left', (await socket.nsp.fetchSockets()).length));
      });
    const before = await kv.subscribers({ all: true });
    const intervals = countIntervals();
    for (const name of ['/room', '/room/all', `/room${'é'.repeat(3_000)}`]) {
      const leaving = await startClient(a, name);
      const staying = await startClient(b, name);
      await until(async () => expect(await a.io.of(name).adapter.serverCount()).toBe(2));
      leaving.socket.disconnect();
      await until(() => expect(staying.events).toEqual([['left', 1]]));
      await until(async () => expect(await b.io.of(name).adapter.serverCount()).toBe(1));
      staying.socket.disconnect();
    }
    await until(async () => expect([await kv.subscribers({ all: true }), intervals()]).toEqual([before, 0]));
    expect(errors).toEqual([]);
  });

  test('the store stops all timers, and the server still serves its own clients', async () => {
    const intervals = countIntervals();
    const { kv, errors } = await loggingStore();
    const server = await startChannelServer(kv);
    const ann = await startClient(server);
    expect(intervals()).toBeGreaterThan(0);
    await kv.close();
    expect(errors).toEqual([]);
    server.io.of('/late');
    new Server({ adapter: createChannelAdapter(kv) }).of('/late');
    server.io.emit('local');
    await until(() => expect([ann.names(), intervals()]).toEqual([['local'], 0]));
    expect(await server.io.fetchSockets()).toHaveLength(1);
    expect(errors.join()).toMatch(/serves only.*may have reached only/);
  });
});
