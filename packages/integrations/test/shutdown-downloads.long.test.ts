import { loggerFor } from '@coterie/kv';
import { openPeer, type Peer } from 'coterie';
import coterie, { type FastifyCoterieOptions } from 'coterie/fastify';
import fastify, { type FastifyInstance } from 'fastify';
import { AsyncLocalStorage } from 'node:async_hooks';
import { once } from 'node:events';
import http from 'node:http';
import https from 'node:https';
import net from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import tls from 'node:tls';
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest';
import { solo } from '../../coterie/test/thread/threaded.js';
// eslint-disable-next-line coterie/package-borders -- the public closeOnSignals would end the test process
import { CloseInOrder } from '../../peer/src/signals/close-in-order.js';

/** More than the kernel buffers for a client that does not read. */
const body = Buffer.alloc(16 << 20, 'x');
const patience = { timeout: 20_000, interval: 5 };
/** A pre-shared key needs no certificate. */
const psk = Buffer.alloc(32, 1);
const serverTls = { ciphers: 'PSK+HIGH', pskCallback: () => psk };
const clientTls = { ciphers: 'PSK+HIGH', pskCallback: () => ({ psk, identity: 'a' }), checkServerIdentity: vi.fn() };

interface Kind {
  readonly name: string;
  readonly framework?: boolean;
  readonly plugin?: boolean;
  /** Whether the clients use the second server, which Fastify opens if `localhost` has two addresses. */
  readonly second?: boolean;
  /** Whether the list has only a function that calls `app.close()`, and so cannot see the server. */
  readonly wrapped?: boolean;
  /** Omitted if the application calls `app.close()` itself. */
  readonly drainMs?: number;
  readonly secure: boolean;
}

const kinds = [false, true].flatMap((secure): Kind[] => [
  ...[0, 50].flatMap((drainMs) => [
    { name: 'a server', secure, drainMs },
    { name: 'Fastify', secure, drainMs, framework: true },
    { name: 'the plugin', secure, drainMs, framework: true, plugin: true },
    { name: 'the second server', secure, drainMs, framework: true, plugin: true, second: true },
  ]),
  { name: 'the wrapped plugin', secure, drainMs: 0, framework: true, plugin: true, wrapped: true },
  { name: 'the plugin', secure, framework: true, plugin: true },
  { name: 'the second server', secure, framework: true, plugin: true, second: true },
]);

let kv: Peer;
beforeAll(async () => void (kv = await openPeer(solo)));
afterAll(() => kv.close());

/**
 * Waits for every poll that could cut a response. Each poll of a shutdown starts the next one's timer, so after a
 * stall of the process, a single long sleep would end before them.
 */
async function passPolls(): Promise<void> {
  for (let poll = 0; poll < 6; poll++) await sleep(20);
}

async function listen(kind: Kind, handler: http.RequestListener, options: FastifyCoterieOptions, hooks: string[]) {
  if (!kind.framework) {
    const server = kind.secure ? https.createServer(serverTls, handler) : http.createServer(handler);
    await once(server.listen(0, '127.0.0.1'), 'listening');
    return { thing: server, server };
  }
  const app = (kind.secure ? fastify({ https: serverTls }) : fastify()) as FastifyInstance;
  app.addHook('onClose', async () => void hooks.push('after the store'));
  if (kind.plugin) await app.register(coterie, options);
  app.addHook('onClose', async () => void hooks.push('before the store'));
  app.get('/*', (request, reply) => handler(request.raw, reply.hijack().raw));
  await app.listen({ port: 0, host: '127.0.0.1' });
  if (!kind.second) return { thing: app, server: app.server };
  // Wired as Fastify does it, so that the test needs no IPv6.
  const route: http.RequestListener = (request, response) => app.routing(request, response);
  const second = kind.secure ? https.createServer(serverTls, route) : http.createServer(route);
  second.keepAliveTimeout = app.server.keepAliveTimeout;
  app.server.on('close', () => second.close());
  await once(second.listen(0, '127.0.0.1'), 'listening');
  return { thing: app, server: second };
}

/** A client that reads nothing until `read` is called. */
function connect(server: net.Server, secure: boolean) {
  const address = { port: (server.address() as net.AddressInfo).port, host: '127.0.0.1' };
  const socket = secure ? tls.connect({ ...address, ...clientTls }) : net.connect(address);
  const closed = new Promise((resolve) => socket.on('error', () => undefined).on('close', resolve));
  onTestFinished(() => void socket.destroy());
  return {
    socket,
    request: () => void socket.write('GET / HTTP/1.1\r\nHost: shop\r\n\r\n'),
    /** The status and the body's length of each response, once the server has closed the connection. */
    async read(): Promise<number[][]> {
      let text = '';
      socket.setEncoding('latin1').on('data', (chunk: string) => (text += chunk));
      await closed;
      const responses = text.split('HTTP/1.1 ').slice(1);
      return responses.map((each) => [parseInt(each, 10), each.split('\r\n\r\n')[1]!.length]);
    },
  };
}

/** The `downloadMs` of the plugin and of the list. */
interface DownloadLimits {
  readonly plugin?: number;
  readonly list?: number;
}

const unlimited: DownloadLimits = { plugin: Infinity, list: Infinity };

async function scene(kind: Kind, drainTimeoutMs = Infinity, timeoutMs = Infinity, downloadMs = unlimited) {
  const responses: http.ServerResponse[] = [];
  const hooks: string[] = [];
  const options = { kv, drainTimeoutMs, downloadMs: downloadMs.plugin };
  const { thing, server } = await listen(kind, (_request, response) => responses.push(response), options, hooks);
  const steps: string[] = [];
  const later = ['worker', 'store'].map((name) => ({
    async close() {
      steps.push(`${name} closing`);
      await sleep(30);
      steps.push(`${name} closed`);
    },
  }));
  const things = [kind.wrapped ? { close: () => thing.close() } : thing, ...later];
  const list =
    kind.drainMs === undefined
      ? undefined
      : new CloseInOrder(things, loggerFor(false), timeoutMs, kind.drainMs, downloadMs.list);
  const exit = vi.fn();
  return {
    thing,
    hooks,
    steps,
    exit,
    async visit(client = connect(server, kind.secure)) {
      client.request();
      return { ...client, response: await vi.waitUntil(() => responses.shift(), patience) };
    },
    /** Resolves when the server has had time to close its idle connections. */
    async stop() {
      const closed = Promise.resolve(list?.run(new Map()) ?? thing.close()).then(exit);
      await vi.waitUntil(() => !server.listening, patience);
      await passPolls();
      return { closed };
    },
  };
}

describe.each(kinds)('$name, TLS $secure, drainMs $drainMs', (kind) => {
  const cases = ['before', 'after'].flatMap((when) =>
    ['nothing', 'an idle connection', 'a pipelined request'].map((beside) => [when, beside]),
  );

  test.each(cases)('sends all of a response that ends %s the signal, beside %s', async (when, beside) => {
    const { visit, stop, steps, exit } = await scene(kind);
    const download = await visit();
    const pipelined = beside === 'a pipelined request' ? await visit(download) : undefined;
    const idle = beside === 'an idle connection' ? await visit() : undefined;
    if (idle) await once(idle.response.end('ok'), 'close');
    const idleResponses = idle?.read();
    if (when === 'before') download.response.end(body);
    const { closed } = await stop();
    if (when === 'after') {
      download.response.end(body);
      await passPolls();
    }
    if (idle) {
      // If its connection were still open, Fastify would answer with 503.
      idle.request();
      expect(await idleResponses).toEqual([[200, 2]]);
    }
    if (!kind.second) expect(steps).toEqual([]);
    pipelined?.response.end('ok');
    const earlyExits = exit.mock.calls.length;
    expect(await download.read()).toEqual([[200, body.length], ...(pipelined ? [[200, 2]] : [])]);
    expect(earlyExits).toBe(0);
    await closed;
  });

  test("cuts a stalled download at the application's own socket timeout", async () => {
    const { visit, stop } = await scene(kind);
    const download = await visit();
    download.response.setTimeout(400).end(body);
    await stop();
    await vi.waitFor(() => expect(download.response.req.socket.destroyed).toBe(true), patience);
  });

  test('stops waiting for a client that leaves', async () => {
    const { visit, stop, exit } = await scene(kind);
    const download = await visit();
    download.response.end(body);
    const { closed } = await stop();
    download.socket.destroy();
    await closed;
    expect(exit).toHaveBeenCalledOnce();
  });

  test('reports the end of a download once, after its last byte, and in the context of its request', async () => {
    const { visit, stop, steps, hooks } = await scene(kind);
    const download = await visit();
    const context = new AsyncLocalStorage<string>();
    const events: string[] = [];
    const isStoreOpen = () => (kind.plugin ? !hooks.includes('after the store') : !steps.includes('store closing'));
    const record = (event: string) => () => events.push(isStoreOpen() ? `${event} ${context.getStore()}` : 'late');
    // An application may reuse its buffer from the callback on.
    context.run('request', () => download.response.on('close', record('close')).end(body, record('callback')));
    const { closed } = await stop();
    expect(events).toEqual([]);
    expect(await download.read()).toEqual([[200, body.length]]);
    await closed;
    expect(events).toEqual(['callback request', 'close request']);
  });

  const listSeesServer = kind.drainMs !== undefined && !kind.wrapped;
  const limits: DownloadLimits[] = [
    ...(listSeesServer ? [{ plugin: Infinity, list: 200 }] : []),
    ...(kind.plugin ? [{ plugin: 200, list: Infinity }] : []),
  ];

  test.each(limits)('gives each stalled download its own downloadMs: %o', async (downloadMs) => {
    const { visit, stop } = await scene(kind, Infinity, Infinity, downloadMs);
    const early = await visit();
    const late = await visit();
    early.response.end(body);
    const { closed } = await stop();
    await vi.waitUntil(() => early.response.req.socket.destroyed, patience);
    expect(late.response.req.socket.destroyed).toBe(false);
    const endedMs = performance.now();
    await once(late.response.end(body), 'close');
    expect(performance.now() - endedMs).toBeGreaterThanOrEqual(200);
    await closed;
  });

  test('applies downloadMs only once the server has stopped listening', async () => {
    const { visit, stop, thing } = await scene(kind, Infinity, Infinity, { plugin: 0, list: 0 });
    const download = await visit();
    const { socket } = download.response.end(body).req;
    const server = 'server' in thing ? thing.server : thing;
    const close = server.close.bind(server);
    let wasCutEarly: boolean | undefined;
    // As behind a slow item of the list, or a slow `preClose` hook.
    vi.spyOn(server, 'close').mockImplementationOnce((done) => {
      void passPolls().then(() => {
        wasCutEarly = socket.destroyed;
        close(done);
      });
      return server;
    });
    const { closed } = await stop();
    await closed;
    expect([wasCutEarly, socket.destroyed]).toEqual([false, true]);
  });

  if (!kind.secure && kind.drainMs !== 50) {
    test('cuts a stalled download after a second by default, even without a timeout', async () => {
      const { visit, stop } = await scene(kind, Infinity, Infinity, {});
      const download = await visit();
      const endedMs = performance.now();
      download.response.end(body);
      const { closed } = await stop();
      await vi.waitUntil(() => download.response.req.socket.destroyed, patience);
      expect(performance.now() - endedMs).toBeGreaterThanOrEqual(1_000);
      await closed;
    });
  }

  if (listSeesServer) {
    test.each([0, 400])('cuts a stalled download that starts after %i ms, and keeps the order', async (startMs) => {
      const { visit, stop, steps, hooks } = await scene(kind, Infinity, 400);
      const download = await visit();
      const { closed } = await stop();
      await sleep(startMs);
      download.response.end(body);
      await closed;
      expect(steps).toEqual(['worker closing', 'worker closed', 'store closing', 'store closed']);
      if (kind.framework) expect(hooks).toEqual(['before the store', 'after the store']);
    });
  }

  if (!kind.plugin) return;

  test("a download's short asynchronous hook ends before the store closes", async () => {
    const { visit, stop, hooks } = await scene(kind);
    const download = await visit();
    // Exactly as long as the plugin waits. After a stall of the process, only timers of one duration keep their order.
    download.response.on('finish', () => void sleep(50).then(() => hooks.push('response')));
    download.response.end(body);
    const { closed } = await stop();
    await download.read();
    await closed;
    expect(hooks.filter((hook) => hook !== 'before the store')).toEqual(['response', 'after the store']);
  });

  test('cuts a stalled download within drainTimeoutMs', async () => {
    const { visit, stop } = await scene(kind, 200);
    const download = await visit();
    download.response.end(body);
    const { closed } = await stop();
    await closed;
    expect(download.response.req.socket.destroyed).toBe(true);
  });

  if (kind.second && kind.drainMs === undefined) {
    test('aborts downloads on the cut-downloads event of another copy, but does not emit it for a limit', async () => {
      const { visit, stop, thing } = await scene(kind, Infinity, Infinity, { plugin: 3_600_000 });
      const { server } = thing as FastifyInstance;
      const cutAll = vi.fn();
      server.on('coterie.cut-downloads', cutAll);
      const download = await visit();
      download.response.end(body);
      const { closed } = await stop();
      expect(cutAll).not.toHaveBeenCalled();
      server.emit('coterie.cut-downloads');
      expect(download.response.req.socket.destroyed).toBe(true);
      await closed;
    });
  }

  if (kind.wrapped) {
    test('cuts a stalled download before a stuck request, which leaves time to close the store', async () => {
      const { visit, stop } = await scene(kind, 5_000);
      const stuck = await visit();
      const download = await visit();
      const cut = once(download.response.end(body), 'close');
      const { closed } = await stop();
      await cut;
      expect(stuck.response.req.socket.destroyed).toBe(false);
      await closed;
    });
  }

  test('sends for longer than WebSockets get to close', async () => {
    const { visit, stop } = await scene(kind);
    const download = await visit();
    download.response.end(body);
    const { closed } = await stop();
    await sleep(600);
    expect(await download.read()).toEqual([[200, body.length]]);
    await closed;
  });
});
