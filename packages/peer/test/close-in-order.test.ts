import { loggerFor } from '@coterie/kv';
import { once } from 'node:events';
import http from 'node:http';
import net from 'node:net';
import { afterEach, beforeEach, expect, onTestFinished, test, vi } from 'vitest';
import { CloseInOrder } from '../src/signals/close-in-order.js';
import { closeOnSignals } from '../src/signals/close-on-signals.js';

beforeEach(
  () =>
    void vi.useFakeTimers({ toFake: ['performance', 'setTimeout', 'clearTimeout', 'setInterval', 'clearInterval'] }),
);
afterEach(() => void vi.useRealTimers());

/** A server with one connection. It leaves requests for `/held` unanswered. */
async function visit() {
  const server = http.createServer((request, response) => {
    if (request.url !== '/held') response.end();
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const socket = net.connect((server.address() as net.AddressInfo).port, '127.0.0.1');
  const [accepted] = (await once(server, 'connection')) as [net.Socket];
  let received = '';
  socket.on('data', (bytes) => (received += String(bytes))).on('error', () => undefined);
  onTestFinished(() => server.close().closeAllConnections());
  return {
    server,
    leave: () => {
      socket.end();
      return once(accepted, 'close');
    },
    /** The `Connection` header of each response, once the connection has ended. */
    headers: new Promise((resolve) => socket.on('close', () => resolve(received.match(/(?<=Connection: )\S+/g)))),
    async request(path = '/'): Promise<http.ServerResponse> {
      socket.write(`GET ${path} HTTP/1.1\r\nHost: shop\r\n\r\n`);
      const [, response] = (await once(server, 'request')) as [unknown, http.ServerResponse];
      if (path === '/') await once(socket, 'data');
      return response;
    },
  };
}

/** The servers are inside applications, as with Fastify, so they listen until they have drained. */
async function scene(count: number, timeoutMs = 10_000, drainMs?: number) {
  const visits = await Promise.all(Array.from({ length: count }, visit));
  const servers = visits.map(({ server }) => server);
  const applications = servers.map((server) => ({ server, close: (done: () => void) => server.close(done) }));
  const list = new CloseInOrder(applications, loggerFor(false), timeoutMs, drainMs);
  const listening = (): number => servers.filter((server) => server.listening).length;
  return { visits, first: visits[0]!, listening, close: () => void list.run(new Map()) };
}

test.each(['sends a request', 'is silent'])(
  'at shutdown, a server that is listed directly stops listening at once, and drains a client that %s',
  async (client) => {
    const { server, request, headers } = await visit();
    const list = new CloseInOrder([server], loggerFor(false), 10_000);
    await request();
    void list.run(new Map());
    expect(server.listening).toBe(false);
    await vi.advanceTimersByTimeAsync(400);
    if (client === 'sends a request') await request();
    await vi.advanceTimersByTimeAsync(200);
    expect(await headers).toEqual(client === 'is silent' ? ['keep-alive'] : ['keep-alive', 'close']);
  },
);

test.each([1, 3])(
  'at shutdown, each application server answers one more request with Connection: close, then closes (servers: %i)',
  async (count) => {
    const { visits, listening, close } = await scene(count);
    for (const each of visits) await each.request();
    close();
    await vi.advanceTimersByTimeAsync(100);
    expect(listening()).toBe(count);
    for (const each of [...visits].reverse()) {
      await each.request();
      expect(await each.headers).toEqual(['keep-alive', 'close']);
    }
    await vi.advanceTimersByTimeAsync(100);
    expect(listening()).toBe(0);
  },
);

test.each([
  [10_000, undefined, 500],
  [Infinity, undefined, 500],
  [400, undefined, 100],
  [10_000, 200, 200],
  [10_000, 2000, 2000],
  [10_000, Infinity, 2500],
])(
  'at shutdown with timeoutMs %d and drainMs %s, three servers wait %i ms in total for idle connections',
  async (timeoutMs, drainMs, waitMs) => {
    const { visits, listening, close } = await scene(3, timeoutMs, drainMs);
    for (const each of visits) await each.request();
    close();
    await vi.advanceTimersByTimeAsync(waitMs - 1);
    expect(listening()).toBe(3);
    await vi.advanceTimersByTimeAsync(41);
    expect(listening()).toBe(0);
  },
);

test.each(['sent nothing', 'been idle for over 1 s', 'disconnected'])(
  'at shutdown, a server closes without a drain if its only client has %s',
  async (client) => {
    const { first, listening, close } = await scene(1);
    if (client !== 'sent nothing') await first.request();
    if (client === 'been idle for over 1 s') vi.advanceTimersByTime(1001);
    if (client === 'disconnected') await first.leave();
    close();
    expect(listening()).toBe(0);
  },
);

test('a closing server sends Connection: close only with the last pending response of a connection', async () => {
  const { first, listening, close } = await scene(1);
  const responses = [await first.request('/held'), await first.request('/held')];
  close();
  expect(listening()).toBe(0);
  for (const response of responses) response.end();
  await vi.advanceTimersByTimeAsync(100);
  expect(await first.headers).toEqual(['keep-alive', 'close']);
});

test.each(['before the server', 'after the server', 'in another shutdown list'])(
  'at shutdown, a store stays open while a server drains, if it is listed %s',
  async (place) => {
    const { server, request, headers } = await visit();
    const store = { close: vi.fn() };
    const orders = { 'before the server': [[store, server]], 'after the server': [[server, store]] }[place] ?? [
      [store],
      [server],
    ];
    const lists = orders.map((things) => new CloseInOrder(things, loggerFor(false), 10_000));
    await request();
    for (const list of lists) void list.run(CloseInOrder.barriers(lists), CloseInOrder.startDrains(lists));
    await vi.advanceTimersByTimeAsync(400);
    expect(store.close).not.toHaveBeenCalled();
    await request();
    expect(await headers).toEqual(['keep-alive', 'close']);
    await vi.advanceTimersByTimeAsync(200);
    expect(store.close).toHaveBeenCalledOnce();
  },
);

test('with drainMs 0, shutdown closes the first item at once; a later server keeps using keep-alive', async () => {
  const { server, request, headers } = await visit();
  const first = { close: vi.fn(() => new Promise((resolve) => setTimeout(resolve, 100))) };
  const list = new CloseInOrder([first, server], loggerFor(false), 10_000, 0);
  await request();
  void list.run(new Map());
  expect(first.close).toHaveBeenCalledOnce();
  await request();
  await vi.advanceTimersByTimeAsync(100);
  expect(await headers).toEqual(['keep-alive', 'keep-alive']);
});

test("a shutdown list with drainMs 0 does not cut another list's drain, or close a shared store early", async () => {
  const [undrained, drained] = [await visit(), await visit()];
  const store = { close: vi.fn() };
  const lists = [
    new CloseInOrder([undrained.server, store], loggerFor(false), 10_000, 0),
    new CloseInOrder([drained.server, store], loggerFor(false), 10_000),
  ];
  for (const each of [undrained, drained]) await each.request();
  for (const list of lists) void list.run(CloseInOrder.barriers(lists), CloseInOrder.startDrains(lists));
  expect(await undrained.headers).toEqual(['keep-alive']);
  await vi.advanceTimersByTimeAsync(400);
  expect(store.close).not.toHaveBeenCalled();
  await drained.request();
  expect(await drained.headers).toEqual(['keep-alive', 'close']);
  await vi.advanceTimersByTimeAsync(60);
  expect(store.close).toHaveBeenCalled();
});

test('closing a server does not truncate a large response that has ended but is still being sent', async () => {
  const { first, close } = await scene(1, 10_000, 0);
  const responses = [await first.request('/held'), await first.request('/held')];
  responses[0]!.end(Buffer.alloc(16 << 20));
  responses[1]!.end();
  close();
  // The second response arrives only after all of the first.
  expect(await first.headers).toEqual(['keep-alive', 'keep-alive']);
});

test('shutdown lists from two copies of this package run together, and each closes its item', async () => {
  vi.resetModules();
  const copy = await import('../src/signals/close-in-order.js');
  const store = { close: vi.fn() };
  const lists = [CloseInOrder, copy.CloseInOrder].map((List) => new List([store], loggerFor(false), 10_000));
  await Promise.all(lists.map((list) => list.run(CloseInOrder.barriers(lists), CloseInOrder.startDrains(lists))));
  expect(store.close).toHaveBeenCalledTimes(2);
});

test.each([
  ['before the server', true],
  ['in another shutdown list', true],
  ['after the server', false],
])('a queue worker listed %s closes while the server still drains: %s', async (place, isEarly) => {
  const { server, request } = await visit();
  const worker = { close: vi.fn(), [Symbol.for('coterie.worker')]: true };
  const orders = { 'before the server': [[worker, server]], 'after the server': [[server, worker]] }[place] ?? [
    [worker],
    [server],
  ];
  const lists = orders.map((things) => new CloseInOrder(things, loggerFor(false), 10_000));
  await request();
  for (const list of lists) void list.run(CloseInOrder.barriers(lists), CloseInOrder.startDrains(lists));
  await vi.advanceTimersByTimeAsync(400);
  expect(worker.close).toHaveBeenCalledTimes(Number(isEarly));
  await vi.advanceTimersByTimeAsync(200);
  expect(worker.close).toHaveBeenCalledOnce();
});

test("tracking a server's requests adds no 'finish' listener to its responses", async () => {
  const [plain, tracked] = [await visit(), await scene(1)];
  const responses = [await plain.request('/held'), await tracked.first.request('/held')];
  expect(responses[1]!.listenerCount('finish')).toBe(responses[0]!.listenerCount('finish'));
});

/** @returns a function that lists the texts of the process warnings so far */
function spyOnWarnings(): () => unknown[] {
  const emitted = vi.spyOn(process, 'emitWarning').mockReturnValue();
  onTestFinished(() => emitted.mockRestore());
  return () => emitted.mock.calls.map(([text]) => text);
}

test.each([
  ['a download', Buffer.alloc(16 << 20), /were cut off.*downloadMs/],
  ['an unanswered request', undefined, /sockets were destroyed.*timeoutMs/],
])('without a logger, cutting off %s causes a warning with a remedy', async (_, body, text) => {
  const warnings = spyOnWarnings();
  const { server, request } = await visit();
  const list = new CloseInOrder([server], loggerFor(undefined), 10_000, 0, 0);
  const response = await request('/held');
  if (body !== undefined) response.end(body);
  const closed = list.run(new Map());
  if (body === undefined) list.hurry();
  vi.advanceTimersByTime(40);
  await vi.advanceTimersByTimeAsync(100);
  // The connection is older than the list, which therefore does not end it.
  server.closeAllConnections();
  await closed;
  expect(warnings()).toEqual([expect.stringMatching(text)]);
});

test('without a logger, a second signal causes a warning with a remedy', async () => {
  const warnings = spyOnWarnings();
  const kill = vi.spyOn(process, 'kill').mockReturnValue(true);
  // With a handler of the application, the process does not exit.
  const handler = (): void => undefined;
  process.on('SIGHUP', handler);
  onTestFinished(() => {
    kill.mockRestore();
    process.off('SIGHUP', handler);
  });
  closeOnSignals([{ close: () => new Promise(() => undefined) }], { signals: ['SIGHUP'] });
  for (let signals = 0; signals < 2; signals++) {
    process.emit('SIGHUP', 'SIGHUP');
    await vi.advanceTimersByTimeAsync(1_100);
  }
  await new Promise(setImmediate);
  expect(warnings()).toEqual([expect.stringMatching(/second signal.*Send one signal/)]);
});
