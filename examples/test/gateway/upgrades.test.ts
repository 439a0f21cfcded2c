import { once } from 'node:events';
import http, { type IncomingMessage } from 'node:http';
import { connect, type Socket } from 'node:net';
import { expect, test } from 'vitest';
import { WebSocket, WebSocketServer } from 'ws';
import { deadPort, gateway, register, serve } from './scene.js';

/** An instance that says back what it is told, and the connections that it has. */
async function echo(): Promise<Set<WebSocket>> {
  const server = await serve('chat', (_req, res) => res.end());
  const { clients } = new WebSocketServer({ server }).on('connection', (socket) => {
    socket.on('error', () => undefined);
    socket.on('message', (data) => socket.send(`re: ${(data as Buffer).toString()}`));
  });
  return clients;
}

async function open(at: string): Promise<WebSocket> {
  const client = new WebSocket(`ws://${at}/room`);
  await once(client, 'open');
  return client;
}

test('WebSockets are proxied to a live instance', async () => {
  await register('chat', await deadPort());
  await echo();
  const { at } = await gateway('/=chat');
  for (let n = 0; n < 10; n++) {
    const client = await open(at);
    client.send('hello');
    const [data] = (await once(client, 'message')) as [Buffer];
    expect(String(data)).toBe('re: hello');
    client.close(4_001, 'enough');
    expect((await once(client, 'close'))[0]).toBe(4_001);
  }
});

test('a reset on either side of a WebSocket closes the other side, and no other connection', async () => {
  const clients = await echo();
  const { at } = await gateway('/=chat');
  const [first, second, staying] = [await open(at), await open(at), await open(at)];
  const [one, two] = [...clients] as unknown as { _socket: Socket }[];
  first.on('error', () => undefined);
  one!._socket.resetAndDestroy();
  await once(first, 'close');
  (second as unknown as { _socket: Socket })._socket.resetAndDestroy();
  if (!two!._socket.destroyed) await once(two!._socket, 'close');
  staying.send('there?');
  expect(String((await once(staying, 'message'))[0])).toBe('re: there?');
  staying.close();
  await once(staying, 'close');
});

test('the gateway survives a client that disconnects before its upgrade is answered', async () => {
  const server = await serve('chat', (_req, res) => res.end('fine'));
  let seen: () => void = () => undefined;
  const asked = new Promise<void>((resolve) => (seen = resolve));
  server.on('upgrade', (_req, socket) => {
    socket.on('error', () => undefined);
    seen();
  });
  const { at } = await gateway('/=chat');
  const [host, port] = at.split(':');
  const client = connect(Number(port), host);
  client.write('GET / HTTP/1.1\r\nhost: x\r\nconnection: upgrade\r\nupgrade: websocket\r\n\r\n');
  await asked;
  client.resetAndDestroy();
  expect(await (await fetch(`http://${at}/`)).text()).toBe('fine');
});

test("an instance's refusal of an upgrade is forwarded to the client", async () => {
  const server = await serve('chat', (_req, res) => res.end());
  const sockets = new WebSocketServer({ noServer: true });
  server.on('upgrade', (_req, socket) => {
    socket.end('HTTP/1.1 401 Unauthorized\r\nx-why: key\r\ntransfer-encoding: chunked\r\n\r\n2\r\nno\r\n0\r\n\r\n');
  });
  const { at } = await gateway('/=chat,/none=none');
  const [, response] = (await once(new WebSocket(`ws://${at}/`), 'unexpected-response')) as [unknown, IncomingMessage];
  let body = '';
  for await (const part of response) body += String(part);
  expect([response.statusCode, response.headers['x-why'], body]).toEqual([401, 'key', 'no']);
  const none = http.get(`http://${at}/none`, { headers: { connection: 'upgrade', upgrade: 'websocket' } });
  expect(((await once(none, 'response')) as [IncomingMessage])[0].statusCode).toBe(503);
  sockets.close();
});

test('a WebSocket request gets 502, 504 or 503 if the instance fails, hangs or is missing', async () => {
  const breaks = await serve('broken', () => undefined);
  breaks.on('upgrade', (_req, socket) => socket.destroy());
  const hangs = await serve('silent', () => undefined);
  hangs.on('upgrade', () => undefined);
  const { at } = await gateway('/broken=broken,/silent=silent,/none=none', { answerMs: 50 });
  const statusOf = async (path: string) => {
    const asked = http.get(`http://${at}${path}`, { headers: { connection: 'upgrade', upgrade: 'websocket' } });
    return ((await once(asked, 'response')) as [IncomingMessage])[0].statusCode;
  };
  expect([await statusOf('/broken'), await statusOf('/silent'), await statusOf('/none')]).toEqual([502, 504, 503]);
});
