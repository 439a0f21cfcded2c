// The Socket.IO servers and clients of the broadcast cases.
import { once } from 'node:events';
import http from 'node:http';
import type { AddressInfo } from 'node:net';
import { createAdapter as createRedisAdapter } from '@socket.io/redis-adapter';
import type { Kv } from 'coterie';
import { createAdapter, createChannelAdapter } from 'coterie/socket.io';
import { Server } from 'socket.io';
import { io as connect, type Socket } from 'socket.io-client';
import type { Fail, RedisConnections } from './buses.js';
import { SendWindow } from './send-window.js';
import type { RunLoad } from './traffic.js';

const room = 'room';

/**
 * Starts a server that broadcasts each client's messages to the others.
 *
 * @param onLog chooses `createAdapter` instead of `createChannelAdapter`
 * @returns its port, once the adapter has subscribed
 */
export async function serveBroadcasts(backend: Kv | RedisConnections, onLog: boolean): Promise<number> {
  const server = http.createServer();
  const io = new Server(server, { transports: ['websocket'] });
  if ('publisher' in backend) {
    io.adapter(createRedisAdapter(backend.publisher, backend.subscriber));
    await backend.subscriber.ping();
  } else if (onLog) {
    const adapter = createAdapter(backend);
    io.adapter(adapter);
    await adapter.flush();
  } else {
    io.adapter(createChannelAdapter(backend));
    // A handle's subscriptions are confirmed in order.
    await (await backend.subscribe('started', () => undefined)).close();
  }
  io.on('connection', (socket) => {
    void socket.join(room);
    socket.on('send', (n: number, text: string) => socket.to(room).emit('sent', n, text));
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return (server.address() as AddressInfo).port;
}

async function connected(port: number): Promise<Socket> {
  const socket = connect(`http://127.0.0.1:${port}`, { transports: ['websocket'], reconnection: false });
  await new Promise<void>((resolve, reject) => socket.once('connect', resolve).once('connect_error', reject));
  return socket;
}

/** Connects a sender to the first server, and a receiver to the second. */
export async function startBroadcaster(ports: readonly number[], fail: Fail): Promise<RunLoad> {
  const sender = await connected(ports[0]!);
  const receiver = await connected(ports[1]!);
  const window = new SendWindow();
  receiver.on('sent', (n: number) => {
    try {
      window.confirm(0, n);
    } catch (error) {
      fail(error);
    }
  });
  return (load, limit) => {
    const text = 'x'.repeat(load.bytes);
    return window.run(load, limit, (n) => sender.emit('send', n, text));
  };
}
