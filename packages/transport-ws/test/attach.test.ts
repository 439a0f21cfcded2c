import { once } from 'node:events';
import { Agent, createServer, request, type IncomingMessage, type Server } from 'node:http';
import { connect } from 'node:net';
import { PassThrough } from 'node:stream';
import { text } from 'node:stream/consumers';
import { describe, expect, it, onTestFinished } from 'vitest';
import { WebSocket, WebSocketServer } from 'ws';
import { listen, open as openEnd, pause, quick, until, type End } from './ends.js';

const open: typeof openEnd = (id, options) => openEnd(id, { secrets: ['the secret of this test'], ...options });

async function application(): Promise<{ server: Server; port: number }> {
  const server = createServer((_request, response) => response.end('hello from the application'));
  return { server, port: await listen(server) };
}

async function link(a: End, b: End): Promise<void> {
  a.transport.setPeers([b.peer]);
  b.transport.setPeers([a.peer]);
  a.beat(b, 1);
  b.beat(a, 2);
  await until('both hear', () => a.beats.includes(2) && b.beats.includes(1));
}

/** Tries an upgrade on this path. Returns the first message, or the HTTP status of the refusal. */
function knock(port: number, path: string): Promise<string> {
  return new Promise((resolve) => {
    const ws = new WebSocket(`ws://127.0.0.1:${port}${path}`);
    ws.on('unexpected-response', (request, response) => {
      request.destroy();
      resolve(String(response.statusCode));
    });
    ws.on('error', () => undefined);
    ws.on('message', (data: Buffer) => {
      ws.terminate();
      resolve(data.toString());
    });
  });
}

describe('a transport attached to the application’s server', () => {
  it('handles only upgrades on its own path, and leaves other requests to the application', async () => {
    const { server, port } = await application();
    const sockets = new WebSocketServer({ server, path: '/chat' });
    sockets.on('connection', (ws) => ws.send('welcome to the chat'));
    const a = await open(1, { listen: { server, path: '/coterie' } });
    const b = await open(2);
    expect(a.transport.address).toBe(`ws://127.0.0.1:${port}/coterie`);
    await link(a, b);
    expect(await knock(port, '/chat')).toBe('welcome to the chat');
    expect(await (await fetch(`http://127.0.0.1:${port}/coterie`)).text()).toBe('hello from the application');
  });

  it('keeps its path when the application adds a listener that accepts every upgrade', async () => {
    const { server, port } = await application();
    const greedy = (): void => {
      new WebSocketServer({ server }).on('connection', (ws) => ws.send('mine'));
    };
    const a = await open(1, { listen: { server, path: '/coterie' } });
    greedy();
    const b = await open(2);
    await link(a, b);
    expect(await knock(port, '/other')).toBe('mine');
  });

  it('answers upgrades on other paths with 404, unless the application has an upgrade listener', async () => {
    const { server, port } = await application();
    const a = await open(1, { listen: { server, path: '/one' } });
    const b = await open(2, { listen: { server, path: '/two' } });
    await link(a, b);
    expect(await knock(port, '/three')).toBe('404');
    const late = new WebSocketServer({ noServer: true });
    server.on('upgrade', (request, socket, head) => {
      late.handleUpgrade(request, socket, head, (ws) => ws.send('late'));
    });
    expect(await knock(port, '/three')).toBe('late');
  });

  it('leaves requests that offer h2c to the application, also on a connection opened before it attached', async () => {
    const server = createServer((incoming, response) => incoming.pipe(response));
    const [port, agent] = [await listen(server), new Agent({ keepAlive: true })];
    onTestFinished(() => agent.destroy());
    const post = async (path: string): Promise<string> => {
      const headers = { connection: 'Upgrade, HTTP2-Settings', upgrade: 'h2c', 'http2-settings': 'AAMAAABk' };
      const sent = request({ host: '127.0.0.1', port, path, method: 'POST', headers, agent }).end('body');
      return text((await once(sent, 'response'))[0] as IncomingMessage);
    };
    await post('/orders');
    const a = await open(1, { listen: { server, path: '/one' } });
    await link(a, await open(2, { listen: { server, path: '/two' } }));
    expect([await post('/orders'), await post('/one')]).toEqual(['body', 'body']);
    await a.transport.close();
    expect(await post('/orders')).toBe('body');
    server.on('upgrade', (_request, socket) => socket.end('HTTP/1.1 200 OK\r\n\r\nlistener'));
    expect(await post('/orders')).toBe('listener');
  });

  it.runIf('shouldUpgradeCallback' in createServer())(
    "is reachable although the server's shouldUpgradeCallback rejects its path",
    async () => {
      const options: object = { shouldUpgradeCallback: ({ url }: IncomingMessage) => url === '/chat' };
      const server = createServer(options, (_request, response) => response.end());
      const port = await listen(server);
      new WebSocketServer({ server }).on('connection', (ws) => ws.send('chat'));
      const a = await open(1, { listen: { server, path: '/one' } });
      const b = await open(2, { listen: { server, path: '/two' } });
      await link(a, b);
      expect([await knock(port, '/chat'), await knock(port, '/other')]).toEqual(['chat', '200']);
      for (const { transport } of [b, a]) await transport.close();
      expect(server).toMatchObject(options);
    },
  );

  it("restores the server's emit and listeners when it closes, and the server keeps working", async () => {
    const { server, port } = await application();
    const [emit, listeners] = [server.emit, server.listenerCount('upgrade')];
    const a = await open(1, { listen: { server, path: '/coterie' } });
    const b = await open(2, { limits: quick });
    await link(a, b);
    await a.transport.close();
    expect([server.emit, server.listenerCount('upgrade')]).toEqual([emit, listeners]);
    expect(Object.hasOwn(server, 'emit')).toBe(false);
    expect(await (await fetch(`http://127.0.0.1:${port}/`)).text()).toBe('hello from the application');
    await until('the peer is told', () => b.unreachable.length > 0);
  });

  it('frees its path when it closes, even if other code has wrapped emit since', async () => {
    const { server, port } = await application();
    const a = await open(1, { listen: { server, path: '/coterie' } });
    const ours = server.emit;
    server.emit = function (this: Server, ...args: unknown[]): boolean {
      return Reflect.apply(ours, this, args) as boolean;
    } as Server['emit'];
    await a.transport.close();
    new WebSocketServer({ server, path: '/coterie' }).on('connection', (ws) => ws.send('free again'));
    expect(await knock(port, '/coterie')).toBe('free again');
  });

  it('can be attached before the server listens', async () => {
    const server = createServer();
    const a = await open(1, { listen: { server, path: '/coterie' } });
    expect(a.transport.address).toBeUndefined();
    await listen(server);
    await link(a, await open(2));
    await a.transport.close();
  });

  it('limits and times out connections without a hello, and ignores the application’s sockets', async () => {
    const { server, port } = await application();
    await open(1, { listen: { server, path: '/coterie' }, limits: { maxPendingConnections: 2, helloTimeoutMs: 200 } });
    const idle = connect(port, '127.0.0.1');
    await until('connected', () => idle.readyState === 'open');
    const knocks = Array.from({ length: 5 }, () => new WebSocket(`ws://127.0.0.1:${port}/coterie`));
    knocks.forEach((ws) => ws.on('error', () => undefined));
    await until('three are refused', () => knocks.filter((ws) => ws.readyState === ws.CLOSED).length === 3);
    await until('two run out of time', () => knocks.every((ws) => ws.readyState === ws.CLOSED));
    await pause(100);
    expect(idle.destroyed).toBe(false);
    idle.destroy();
  });

  it.each([
    ['10.0.0.9', {}, 'only loopback is served without TLS'],
    [undefined, {}, 'only loopback is served without TLS'],
    ['10.0.0.9', { insecure: true }, 'Sec-WebSocket-Key'],
    ['127.0.0.1', {}, 'Sec-WebSocket-Key'],
  ])(
    "without TLS, accepts only loopback callers unless insecure: caller %s, options %j, response '%s'",
    async (remoteAddress, options, answer) => {
      const { server } = await application();
      await open(1, { listen: { server, path: '/coterie' }, ...options });
      // Emits the upgrade as Node would, to simulate a caller on another machine.
      const socket = Object.assign(new PassThrough(), { remoteAddress });
      const headers = { upgrade: 'websocket' };
      server.emit('upgrade', { method: 'GET', url: '/coterie', headers, socket }, socket, Buffer.alloc(0));
      const written = socket.read() as Buffer;
      expect(written.toString()).toContain(answer);
      socket.destroy();
    },
  );
});
