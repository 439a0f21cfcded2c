import { once } from 'node:events';
import http from 'node:http';
import type { AddressInfo } from 'node:net';
import type { AnyKv } from '@coterie/kv';
import { Server, type ServerOptions } from 'socket.io';
import { io as connectClient, type Socket } from 'socket.io-client';
import { onTestFinished } from 'vitest';
import { openStore } from 'coterie/mvcc';
import { createAdapter, createChannelAdapter, type CoterieAdapterOptions } from 'coterie/socket.io';

export const recovery = { connectionStateRecovery: {} };

/** A Socket.IO server on a port of its own. It is closed with the test. */
export async function startServer(kv: AnyKv, options: Partial<ServerOptions> = {}, own: CoterieAdapterOptions = {}) {
  const errors: string[] = [];
  const log = (fields: object, message?: string) => void errors.push(`${message} ${JSON.stringify(fields)}`);
  const adapter = createAdapter(kv, { logger: { error: log }, ...own });
  const server = http.createServer().listen(0, '127.0.0.1');
  const io = new Server(server, { adapter, ...options });
  onTestFinished(() => io.close());
  await Promise.all([once(server, 'listening'), adapter.flush()]);
  return { io, adapter, errors, port: (server.address() as AddressInfo).port };
}

/** The same with an adapter that is ready when it has counted the servers. */
export async function startServerWith(options: Partial<ServerOptions>) {
  const server = http.createServer().listen(0, '127.0.0.1');
  const io = new Server(server, options);
  onTestFinished(() => io.close());
  await Promise.all([once(server, 'listening'), io.sockets.adapter.serverCount()]);
  return { io, port: (server.address() as AddressInfo).port };
}

/** The same with `createChannelAdapter`, which logs to its store. */
export const startChannelServer = (kv: AnyKv, options: Partial<ServerOptions> = {}) =>
  startServerWith({ adapter: createChannelAdapter(kv), ...options });

/** A store that records its errors. It is closed with the test. */
export async function loggingStore() {
  const errors: string[] = [];
  const error = (fields: object, message?: string) => void errors.push(`${message} ${JSON.stringify(fields)}`);
  const ignore = () => undefined;
  const kv = await openStore({ dir: ':memory:', logger: { error, warn: ignore, info: ignore, debug: ignore } });
  onTestFinished(() => kv.close());
  return { kv, errors };
}

interface TestServer {
  readonly port: number;
}

const connected = (socket: Socket) =>
  new Promise<void>((resolve, reject) => socket.once('connect', resolve).once('connect_error', reject));

/** A connected client that records its events. */
export async function startClient({ port }: TestServer, namespace = '/', auth = {}) {
  const options = { transports: ['websocket'], forceNew: true, reconnection: false, auth };
  const socket = connectClient(`http://127.0.0.1:${port}${namespace}`, options);
  onTestFinished(() => void socket.disconnect());
  const events: unknown[][] = [];
  socket.onAny((...args: unknown[]) => events.push(args));
  await connected(socket);
  return {
    socket,
    events,
    id: socket.id!,
    names: () => events.map(([name]) => name),
    /** Loses the connection, as a network fault does. */
    drop: () => socket.io.engine.close(),
    reconnect(to: TestServer) {
      Object.assign(socket.io, { uri: `http://127.0.0.1:${to.port}` });
      socket.connect();
      return connected(socket);
    },
  };
}
