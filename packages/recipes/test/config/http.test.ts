import { CoterieError } from '@coterie/errors';
import express from 'express';
import { once } from 'node:events';
import { createServer, get, type IncomingMessage, type RequestListener, type ServerResponse } from 'node:http';
import { connect, type AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';
import { expect, onTestFinished, test, vi } from 'vitest';
import { createConfig, createConfigHandler, type ConfigHandler, type ConfigHandlerOptions } from '../../src/index.js';
import { never, refusal } from '../store-faults.js';
import { World } from '../world.js';

const cipher = { keyId: 'k', keys: { k: Buffer.alloc(32, 1) } };
const until = (check: () => unknown) => vi.waitFor(check, { interval: 2, timeout: 4_000 });

/** A server whose namespace `pay/prod` has release 1. The handler's clock is virtual and times only its requests. */
async function serve(opts: ConfigHandlerOptions = {}, mount = (handler: ConfigHandler): RequestListener => handler) {
  const world = new World();
  const gateway = world.process('gateway');
  const editor = world.process('editor');
  const { clock } = world.process('timers');
  const namespace = createConfig(editor.kv, { cipher, clock: editor.clock }).namespace('pay/prod');
  await (await namespace.draft()).set('a', 1).setSecret('password', 'hunter2').publish({ author: 'ann' });
  const handler = createConfigHandler(createConfig(gateway.kv, { cipher, clock: gateway.clock }), { clock, ...opts });
  const responses: ServerResponse[] = [];
  const server = createServer(mount(handler)).on('request', (_, response) => responses.push(response));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(async () => {
    await handler.close();
    server.close().closeAllConnections();
  });
  const { port } = server.address() as AddressInfo;
  const open = async (path: string, method = 'GET', headers = {}): Promise<IncomingMessage> =>
    (
      await once(get({ host: '127.0.0.1', port, path, method, headers, agent: false }), 'response')
    )[0] as IncomingMessage;
  return {
    world,
    gateway,
    namespace,
    handler,
    clock,
    port,
    responses,
    open,
    publish: async (a: unknown) => (await namespace.draft()).set('a', a).publish({ author: 'ann' }),
    waiting: (count: number) => until(() => expect(clock.timers.size).toBe(count)),
    async request(path: string, method?: string) {
      const response = await open(path, method);
      const body = await text(response);
      return { status: response.statusCode, body: body === '' ? undefined : JSON.parse(body) };
    },
  };
}

/** The data of the complete events that have arrived. */
function eventsOf(response: IncomingMessage): () => { version: number; items: unknown }[] {
  let received = '';
  response.setEncoding('utf8').on('data', (chunk: string) => (received += chunk));
  response.on('error', () => undefined);
  return () => [...received.matchAll(/^id: \d+\ndata: (.*)\n\n/gm)].map(([, data]) => JSON.parse(data!));
}

const path = '/v1/config/pay/prod';

test('a request gets the main release without its secrets', async () => {
  const { request, publish } = await serve();
  const { status, body } = await request(path);
  expect([status, body.version, body.items, body.secrets]).toEqual([200, 1, { a: 1 }, ['password']]);
  await publish(2);
  expect((await request('/v1/config/pay%2Fprod')).body).toMatchObject({ namespace: 'pay/prod', version: 2 });
});

test('a malformed version gets 400, and a deleted release 503', async () => {
  const { request, gateway } = await serve();
  expect((await request(`${path}?version=x`)).status).toBe(400);
  await gateway.kv.delete({ prefix: '~config/pay%2Fprod/release/' });
  expect((await request(path)).status).toBe(503);
});

test.each([
  ['fails', () => Promise.reject(refusal('ERR_STORAGE'))],
  ['hangs', never],
])('a long poll ends with 304 if the search for removed releases %s', async (_, next) => {
  const { request, waiting, world } = await serve({ waitMsMax: 200 });
  const poll = request(`${path}?version=1&wait=30s`);
  await waiting(1);
  const watch = vi.spyOn(world.engine, 'watch').mockReturnValue({ next, close: () => undefined });
  await world.pass(6_000, 200);
  expect((await poll).status).toBe(304);
  expect(watch).toHaveBeenCalled();
});

test('a long poll ends with the next release, or with 304 at waitMsMax', async () => {
  const { request, publish, waiting, world } = await serve({ waitMsMax: 200 });
  const changed = request(`${path}?version=1&wait=30s`);
  await waiting(1);
  await publish(2);
  expect((await changed).body.items).toEqual({ a: 2 });
  await waiting(0);
  const unchanged = request(`${path}?version=2&wait=30s`);
  await waiting(1);
  await world.pass(200);
  expect(await unchanged).toEqual({ status: 304, body: undefined });
});

test('a namespace that is removed and published again reaches readers that send only the version', async () => {
  const { request, publish, waiting, world, gateway } = await serve({ waitMsMax: 200 });
  const poll = request(`${path}?version=1&wait=30s`);
  await waiting(1);
  await gateway.kv.delete({ prefix: '~config/' });
  await publish('new');
  expect((await poll).body).toMatchObject({ version: 1, items: { a: 'new' } });
  await waiting(0);
  // This reader was between two requests.
  const late = request(`${path}?version=1&wait=30s`);
  await waiting(1);
  await world.pass(200);
  expect((await late).body.items).toEqual({ a: 'new' });
  await publish('next');
  expect((await request(`${path}?version=2`)).status).toBe(304);
});

test("a new server detects from the store's history that a version number was reused", async () => {
  const { request, publish, gateway } = await serve();
  await gateway.kv.compact((await gateway.kv.put('other', '')).revision);
  await gateway.kv.delete({ prefix: '~config/' });
  await publish('new');
  expect(await request(`${path}?version=1`)).toMatchObject({ status: 200, body: { items: { a: 'new' } } });
  await publish('next');
  expect((await request(`${path}?version=2`)).status).toBe(304);
});

test('a long poll gets a release that only reorders keys', async () => {
  const { open, publish } = await serve();
  const { hash } = await publish({ x: 1, y: 2 });
  await publish({ y: 2, x: 1 });
  expect(await text(await open(`${path}?version=2`, 'GET', { 'if-none-match': hash }))).toContain('{"y":2,"x":1}');
});

test('If-None-Match tells releases with one version apart, on a server that saw only one of them', async () => {
  const [before, after] = [await serve(), await serve()];
  const poll = async (etag: unknown) =>
    (await after.open(`${path}?version=1`, 'GET', { 'if-none-match': etag })).resume();
  const fresh = await poll((await before.open(path)).resume().headers.etag ?? '');
  expect(fresh.statusCode).toBe(200);
  expect((await poll(`W/${fresh.headers.etag}`)).statusCode).toBe(304);
  expect((await poll('"other"')).statusCode).toBe(304);
});

test('the query selects a gray, and abandoning it ends a long poll with an older version', async () => {
  const { request, namespace, waiting } = await serve();
  const draft = (await namespace.draft()).set('a', 'gray');
  const rules = [{ labels: { zone: 'eu' }, percent: 50 }];
  const gray = await namespace.gray.start({ name: 'eu', draft, rules, author: 'ann' });
  for (const instanceId of 'abcdef') {
    const { release, reason } = await namespace.resolve({ instanceId, labels: { zone: 'eu' } });
    const { body } = await request(`${path}?label.zone=eu&instanceId=${instanceId}`);
    expect(body).toMatchObject({ version: release!.version, reason });
  }
  await gray.setPercent(100);
  expect((await request(`${path}?label.zone=us`)).body.version).toBe(1);
  await waiting(0);
  const poll = request(`${path}?label.zone=eu&version=2&wait=1m`);
  await waiting(1);
  await gray.abandon();
  expect((await poll).body.version).toBe(1);
});

test('a stream sends the present release and each change, and values cannot forge events', async () => {
  const { open, publish } = await serve();
  const response = await open(`${path}/stream`);
  expect(response.headers['content-type']).toBe('text/event-stream');
  const events = eventsOf(response);
  const a = '\n\nid: 9\rdata: {}\n\n';
  await publish(a);
  await until(() => expect(events().map(({ items }) => items)).toEqual([{ a: 1 }, { a }]));
});

test.each([
  ['POST', path, 405],
  ['GET', '/v1/configs/pay/prod', 404],
  ['GET', '/v1/config/other', 404],
  ['GET', '/v1/config/other?version=0', 304],
  ['GET', '/v1/config/', 400],
  ['GET', '/v1/config/%ff', 400],
  ['GET', `${path}?zone=eu`, 400],
  ['GET', `${path}?wait=30`, 400],
  ['GET', `${path}?version=1&version=2`, 400],
  ['GET', `${path}?label.a=${'x'.repeat(4_096)}`, 400],
])('request %# (%s) is answered without a release', async (method, target, status) => {
  expect((await (await serve()).request(target, method)).status).toBe(status);
});

test('hooks decide on access and on secrets', async () => {
  const logger = { debug: vi.fn(), info: vi.fn(), warn: vi.fn(), error: vi.fn() };
  const tokenOf = ({ url }: IncomingMessage) => url!.split('access_token=')[1];
  const { request } = await serve({
    logger,
    async authenticate(incoming, name) {
      if (tokenOf(incoming) === 'throw') throw new Error('internal detail');
      return tokenOf(incoming) !== undefined && name === 'pay/prod';
    },
    allowSecrets: (incoming) => tokenOf(incoming) === 'admin',
  });
  expect((await request(`${path}/stream`)).status).toBe(401);
  expect((await request('/v1/config/other?access_token=admin')).status).toBe(401);
  expect((await request(`${path}?access_token=admin`)).body.items).toEqual({ a: 1, password: 'hunter2' });
  expect((await request(`${path}?access_token=user`)).body.items).toEqual({ a: 1 });
  expect(await request(`${path}?access_token=throw`)).toEqual({
    status: 500,
    body: { message: 'the request failed' },
  });
  expect(logger.error).toHaveBeenCalledOnce();
});

test.each([{ allowSecrets: true }, { prefix: 'config' }, { waitersMax: 0 }, { auth: 1 }])('%j is refused', (opts) => {
  const config = createConfig(new World().process('a').kv);
  expect(() => createConfigHandler(config, opts as ConfigHandlerOptions)).toThrow(
    expect.objectContaining({ code: 'ERR_INVALID_ARGUMENT' }),
  );
});

test('it works as Express middleware under a mount path', async () => {
  const { request } = await serve({ prefix: '/' }, (handler) => express().use('/internal', handler));
  expect((await request('/internal/pay/prod?version=0')).body.items).toEqual({ a: 1 });
  const other = await serve({}, (handler) =>
    express()
      .use(handler)
      .use((_, response) => void response.json('next')),
  );
  expect((await other.request('/health')).body).toBe('next');
});

test('waitersMax refuses further requests until a connection closes, also with pipelining', async () => {
  const { request, waiting, port } = await serve({ waitersMax: 2 });
  const socket = connect(port, '127.0.0.1');
  socket.write(`GET ${path}?version=1&wait=1m HTTP/1.1\r\nHost: localhost\r\n\r\n`.repeat(2));
  await waiting(2);
  expect(await request(path)).toMatchObject({ status: 503, body: { code: 'ERR_OVERLOADED' } });
  socket.destroy();
  await waiting(0);
  expect((await request(path)).status).toBe(200);
});

test('one connection cannot fill waitersMax by pipelining', async () => {
  const { request, waiting, port } = await serve({ waitersMax: 100 });
  const socket = connect(port, '127.0.0.1').on('error', () => undefined);
  socket.write(`GET ${path}?version=1&wait=1m HTTP/1.1\r\nHost: localhost\r\n\r\n`.repeat(100));
  await new Promise((resolve) => socket.resume().once('close', resolve));
  await waiting(0);
  expect((await request(path)).status).toBe(200);
}, 10_000);

test('namespacesMax drops idle namespaces, but none that is in use', async () => {
  const { request, open, waiting, gateway } = await serve({ namespacesMax: 1 });
  expect((await request('/v1/config/other')).status).toBe(404);
  await waiting(0);
  await open(`${path}/stream`);
  const message = 'namespacesMax (1) is reached';
  expect(await request('/v1/config/other')).toMatchObject({ status: 503, body: { message } });
  // Each followed namespace has one timer.
  expect(gateway.clock.timers.size).toBe(1);
});

test('a slow reader skips to the newest release, and one that stops is disconnected', async () => {
  const { open, publish, responses, clock, waiting } = await serve();
  const slow = await open(`${path}/stream`);
  (await open(`${path}/stream`)).on('error', () => undefined);
  // Corked sockets stand for full kernel buffers, whose size varies between systems.
  for (const { socket } of responses) socket!.cork();
  for (const letter of 'abcde') await publish(letter.repeat(100_000));
  expect(responses[0]!.writableLength).toBeLessThan(110_000);
  const events = eventsOf(slow);
  responses[0]!.socket!.uncork();
  await until(() => expect(events().map(({ version }) => version)).toEqual([1, 2, 6]));
  for (let beat = 0; beat < 2; beat++) {
    clock.ms += 15_000;
    clock.fire();
  }
  await waiting(1);
  expect(responses.map(({ destroyed }) => destroyed)).toEqual([false, true]);
});

test('without a quorum, the last release is served as stale', async () => {
  const { request, world } = await serve();
  await request(path);
  vi.spyOn(world.engine, 'get').mockRejectedValue(new CoterieError('ERR_NO_LEADER', { message: 'no leader' }));
  expect((await request(path)).body.version).toBe(1);
  await world.pass(5_000);
  expect((await request(path)).body).toMatchObject({ version: 1, stale: true });
});

test('a release is served as stale while a newer one cannot be decrypted', async () => {
  const { world, open, request } = await serve();
  const events = eventsOf(await open(`${path}/stream`));
  const { kv, clock } = world.process('rotator');
  const rotator = createConfig(kv, { clock, cipher: { keys: { ...cipher.keys, next: Buffer.alloc(32, 2) } } });
  await rotator.namespace('pay/prod').rotate({ keyId: 'next', author: 'ann' });
  expect((await request(path)).body).toMatchObject({ version: 1, stale: true });
  await until(() => expect(events()).toMatchObject([{ stale: false }, { version: 1, stale: true }]));
});

test.each(['handler', 'gateway'] as const)('closing the %s ends polls and streams, and clears timers', async (what) => {
  const scene = await serve();
  const poll = scene.request(`${path}?version=1&wait=1m`);
  const stream = await scene.open(`${path}/stream`);
  await scene.waiting(2);
  await scene[what].close();
  expect(await poll).toMatchObject({ status: 503, body: { code: 'ERR_CLOSED' } });
  expect(await text(stream)).toMatch(/^id: 1\n/);
  expect((await scene.request(`${path}/stream`)).status).toBe(503);
  await scene.waiting(0);
  expect(scene.gateway.clock.timers.size).toBe(0);
});
