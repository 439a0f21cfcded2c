import { createHook } from 'node:async_hooks';
import { Server } from 'socket.io';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { createChannelAdapter } from 'coterie/socket.io';
import { Requests } from '../src/socket-io/requests.js';
import { heartbeatMs, ServerList, tickMs } from '../src/socket-io/server-list.js';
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

/** Counts the running intervals that have the periods of an adapter's. */
function countIntervals(): () => number {
  const timers: { _repeat?: number; _destroyed?: boolean }[] = [];
  const hook = createHook({ init: (_id, type, _trigger, timer) => type === 'Timeout' && timers.push(timer) });
  hook.enable();
  onTestFinished(() => void hook.disable());
  return () => timers.filter((timer) => !timer._destroyed && [heartbeatMs, tickMs].includes(timer._repeat!)).length;
}

test('bad arguments are refused', async () => {
  const { kv } = await loggingStore();
  const create = createChannelAdapter as (...args: unknown[]) => unknown;
  expect(() => create(undefined)).toThrow(refusal('kv must be'));
  expect(() => create(Promise.resolve(kv))).toThrow(refusal('promise'));
  expect(() => create(kv, { prefix: 'chat/' })).toThrow(refusal('kv.namespace'));
});

test('a server departs after ten ticks without a message', () => {
  const departed: string[] = [];
  const servers = new ServerList((uid) => departed.push(uid));
  servers.hear('silent', false);
  for (let ticks = 0; ticks <= 10; ticks++) {
    expect(departed).toEqual([]);
    if (ticks % 5 === 0) servers.hear('alive', false);
    servers.tick();
  }
  expect([departed, servers.uids]).toEqual([['silent'], ['alive']]);
});

test.each(['a farewell', 'silence', 'a close'])('no departure completes a broadcast: %s', async (how) => {
  const requests = new Requests<number>(() => new Error('timed out'));
  const servers = new ServerList((uid) => requests.depart(uid, { mayHaveMissed: true }));
  servers.hear('b', false);
  const results = Promise.allSettled([requests.start(1, 50, []), requests.start(2, 50, [], () => undefined)]);
  for (const id of [1, 2]) requests.expect(id, servers.uids);
  if (how === 'a farewell') servers.hear('b', true);
  else if (how === 'a close') servers.clear();
  else for (let ticks = 0; ticks <= 10; ticks++) servers.tick();
  expect((await results).map(({ status }) => status)).toEqual(['fulfilled', 'rejected']);
});

test('a list of subscribers adds servers, and drops none, because it can lack a live one after a takeover', async () => {
  const servers = new ServerList(() => undefined);
  servers.hear('reattaching', false);
  const adding = servers.addListed(() => Promise.resolve(['new', 'closed']));
  servers.hear('closed', true);
  await adding;
  expect(servers.uids).toEqual(['reattaching', 'new']);
});

test("a broadcast's callback is kept after the last count, and dropped at the timeout", async () => {
  const requests = new Requests<number>(() => new Error('timed out'));
  const ack = vi.fn();
  const counts = requests.start(1, 1, [], ack);
  requests.expect(1, ['b']);
  requests.reply(1, 'b', [2]);
  requests.acknowledge(1, 'b', 'in time');
  expect([await counts, ack.mock.calls]).toEqual([[2], [['in time']]]);
  await until(() => {
    ack.mockClear();
    requests.acknowledge(1, 'b', 'late');
    expect(ack).not.toHaveBeenCalled();
  });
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
    // A client can send such data, so a handler that relays it must not throw.
    a.io.serverSideEmit('deep', JSON.parse('['.repeat(10_000) + ']'.repeat(10_000)));
    a.io.emit('small');
    await until(() => expect([ann.names(), bob.names()]).toEqual([['huge', 'small'], ['small']]));
    expect(errors).toEqual([expect.stringContaining('no JSON form'), expect.stringContaining('messageBytes')]);
  });

  test('to servers throw for a BigInt or a cycle, but requests and replies do not', async () => {
    const { a, b, errors } = await twoServers();
    const cycle: unknown[] = [];
    cycle.push(cycle);
    for (const data of [1n, cycle]) expect(() => a.io.serverSideEmit('odd', data)).toThrow(TypeError);
    expect(errors).toEqual([]);
    a.io.serverSideEmit('odd', 1n, () => undefined);
    const reply = new Promise<(value: unknown) => void>((resolve) => b.io.on('ask', resolve));
    await until(async () => expect(await a.io.of('/').adapter.serverCount()).toBe(2));
    a.io.serverSideEmit('ask', () => undefined);
    (await reply)(1n);
    expect(errors).toEqual(Array(2).fill(expect.stringContaining('no JSON form')));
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

  test('take no count or acknowledgement of a starting server for that of another', async () => {
    const { kv, a, bob } = await twoServers();
    await kv.subscribe('~socket.io/%2F/all', ({ value }) => {
      const [, uid, requestId] = /^1 (\w+) .*"requestId":"(\w+)"/.exec(value) ?? [];
      if (uid === undefined) return;
      const reply = (type: number, data: object) =>
        kv.publish(`~socket.io/%2F/to/${uid}`, `1 starting ${JSON.stringify([type, { requestId, ...data }])}`);
      bob.socket.on('ask', async (ack: (value: string) => void) => {
        await reply(11, { clientCount: 1 });
        await reply(12, { packet: 'too late to be counted' });
        ack('bob');
      });
    });
    expect(await a.io.to(bob.id).timeout(10_000).emitWithAck('ask')).toEqual(['bob']);
  });

  test('that wait for the start are sent before a close, with their data at the call', async () => {
    const { kv, bob } = await twoServers();
    const io = new Server({ adapter: createChannelAdapter(kv) });
    const data = { state: 'at the call' };
    io.timeout(50).emit('first', data, () => undefined);
    io.emit('second', data);
    data.state = 'changed';
    await io.sockets.adapter.close();
    await until(() => expect(bob.names()).toEqual(['first', 'second']));
    for (const [, received] of bob.events) expect(received).toEqual({ state: 'at the call' });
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
