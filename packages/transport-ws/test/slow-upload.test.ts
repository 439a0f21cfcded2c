import { once } from 'node:events';
import type { IncomingMessage } from 'node:http';
import type { AddressInfo } from 'node:net';
import { expect, it, onTestFinished, vi } from 'vitest';
import { WebSocket, WebSocketServer } from 'ws';
import { SocketPort } from '../src/clients/socket-port.js';
import { Connection } from '../src/connection/connection.js';
import { Keepalive } from '../src/connection/keepalive.js';

async function connected() {
  const server = new WebSocketServer({ host: '127.0.0.1', port: 0 });
  await once(server, 'listening');
  const sender = new WebSocket(`ws://127.0.0.1:${(server.address() as AddressInfo).port}`);
  const opened = once(sender, 'open');
  const [ws, { socket }] = (await once(server, 'connection')) as [WebSocket, IncomingMessage];
  const keepalive = new Keepalive(60_000, 1, () => undefined);
  const port = new SocketPort({ ws, socket }, { backlogBytesMax: 1 << 20, keepalive });
  onTestFinished(() => {
    port.terminate('the test has ended');
    keepalive.stop();
    server.close();
  });
  await opened;
  return { sender, ws, socket, keepalive };
}

it('a connection is not closed for missed pings while its reading is paused', async () => {
  const { ws, socket, keepalive } = await connected();
  const connection = new Connection({ ws, socket }, keepalive, { message: vi.fn(), closed: vi.fn() });
  ws.pause();
  for (let at = 0; at < 3; at++) connection.tick(1);
  expect(connection.open).toBe(true);
  ws.resume();
  for (let at = 0; at < 3; at++) connection.tick(1);
  expect(connection.open).toBe(false);
});

it('a receiver sends unsolicited pongs while a large message is still arriving', async () => {
  const { sender } = await connected();
  let pongs = 0;
  sender.on('pong', () => pongs++);
  await vi.waitFor(
    () => {
      sender.send(new Uint8Array(20_000), { fin: false });
      expect(pongs).toBeGreaterThan(2);
    },
    { timeout: 4_000 },
  );
});
