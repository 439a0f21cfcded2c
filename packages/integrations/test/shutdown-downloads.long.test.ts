import { loggerFor } from '@coterie/kv';
import { openPeer, type Peer } from 'coterie';
import coterie from 'coterie/fastify';
import fastify, { type FastifyInstance } from 'fastify';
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
  /** Omitted if the application calls `app.close()` itself. */
  readonly drainMs?: number;
  readonly secure: boolean;
}

const kinds = [false, true].flatMap((secure): Kind[] => [
  ...[0, 50].flatMap((drainMs) => [
    { name: 'a server', secure, drainMs },
    { name: 'Fastify', secure, drainMs, framework: true },
    { name: 'the plugin', secure, drainMs, framework: true, plugin: true },
  ]),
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

async function listen(kind: Kind, handler: http.RequestListener, drainTimeoutMs: number) {
  if (!kind.framework) {
    const server = kind.secure ? https.createServer(serverTls, handler) : http.createServer(handler);
    await once(server.listen(0, '127.0.0.1'), 'listening');
    return { thing: server, server };
  }
  const app = (kind.secure ? fastify({ https: serverTls }) : fastify()) as FastifyInstance;
  if (kind.plugin) await app.register(coterie, { kv, drainTimeoutMs });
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

async function scene(kind: Kind, drainTimeoutMs = Infinity) {
  const responses: http.ServerResponse[] = [];
  const { thing, server } = await listen(kind, (_request, response) => responses.push(response), drainTimeoutMs);
  const store = { close: vi.fn() };
  const list =
    kind.drainMs === undefined ? undefined : new CloseInOrder([thing, store], loggerFor(false), Infinity, kind.drainMs);
  return {
    list,
    store,
    async visit(client = connect(server, kind.secure)) {
      client.request();
      return { ...client, response: await vi.waitUntil(() => responses.shift(), patience) };
    },
    /** Resolves when the server has had time to close its idle connections. */
    async stop() {
      const closed = list?.run(new Map()) ?? Promise.resolve(thing.close()).then(store.close);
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
    const { visit, stop, store } = await scene(kind);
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
    pipelined?.response.end('ok');
    const earlyCloses = store.close.mock.calls.length;
    expect(await download.read()).toEqual([[200, body.length], ...(pipelined ? [[200, 2]] : [])]);
    expect(earlyCloses).toBe(0);
    await closed;
  });

  test('stops waiting for a client that leaves', async () => {
    const { visit, stop, store } = await scene(kind);
    const download = await visit();
    download.response.end(body);
    const { closed } = await stop();
    download.socket.destroy();
    await closed;
    expect(store.close).toHaveBeenCalledOnce();
  });

  test('closes the store before the timeout if a client does not read', async () => {
    const { visit, stop, store, list } = await scene(kind, kind.drainMs === undefined ? 200 : Infinity);
    const download = await visit();
    download.response.end(body);
    const { closed } = await stop();
    list?.hurry();
    await vi.waitUntil(() => store.close.mock.calls.length > 0, patience);
    // A framework must get to its own hooks. A plain server has none, and can use the rest of the timeout.
    if (!kind.framework) {
      await passPolls();
      expect(await download.read()).toEqual([[200, body.length]]);
    }
    await closed;
  });
});
