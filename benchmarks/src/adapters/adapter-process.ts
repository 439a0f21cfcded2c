// A process of the adapters suite: a Socket.IO server and a rate-limit store, on its own member or on Redis.
import { once } from 'node:events';
import http from 'node:http';
import type { AddressInfo } from 'node:net';
import { createAdapter as createRedisAdapter } from '@socket.io/redis-adapter';
import { CoterieRateLimitStore } from 'coterie/rate-limit';
import { createAdapter } from 'coterie/socket.io';
import type { Options } from 'express-rate-limit';
import { Redis } from 'ioredis';
import { RedisStore, type RedisReply } from 'rate-limit-redis';
import { Server } from 'socket.io';
import { io as connect, type Socket } from 'socket.io-client';
import { obeyOrders, openKv, type ProcessOptions, type StoreOptions } from '../groups/deployed-process.js';
import { runTurn, type Admit, type Drive, type TurnLimit, type TurnResult } from '../method/turn-limit.js';

/** A broadcast, or a counted request for one of `keys` keys, in `width` closed loops. */
export interface Load {
  readonly width: number;
  readonly keys?: number;
}

/** A request to the process. `connect` names the server of another process. */
export type Order =
  | { readonly type: 'listen' | 'close' }
  | { readonly type: 'connect'; readonly port: number }
  | ({ readonly type: 'run'; readonly limit: TurnLimit } & Load);

/** The result of `run`. It has latencies only at a width of 1. */
export interface Sample extends TurnResult {
  readonly latenciesMs: number[];
}

const payload = 'x'.repeat(100);
const room = `room-${process.pid}`;
const server = http.createServer();
const io = new Server(server, { transports: ['websocket'] });

async function onCoterie(options: StoreOptions) {
  const { kv } = await openKv(options);
  const adapter = createAdapter(kv);
  io.adapter(adapter);
  await adapter.flush();
  return { store: new CoterieRateLimitStore(kv, { prefix: 'rate-limit/' }), close: () => kv.close() };
}

async function onRedis(port: number) {
  const [redis, subscriber] = [new Redis(port, '127.0.0.1'), new Redis(port, '127.0.0.1')];
  io.adapter(createRedisAdapter(redis, subscriber));
  // Answered after the adapter's subscriptions.
  await subscriber.ping();
  const sendCommand = (command: string, ...args: string[]) => redis.call(command, ...args) as Promise<RedisReply>;
  return { store: new RedisStore({ sendCommand }), close: () => Promise.all([redis.quit(), subscriber.quit()]) };
}

const options = JSON.parse(process.argv[2] ?? '{}') as ProcessOptions;
const { store, close } = await ('redisPort' in options ? onRedis(options.redisPort) : onCoterie(options));
await store.init({ windowMs: 600_000 } as Options);
io.on('connection', (socket) => void socket.join(socket.handshake.auth.room as string));

/** It is connected to another server, but runs in the sender's process so that one clock times a broadcast. */
let client: Socket | undefined;
const inFlight = new Map<number, () => void>();
let serial = 0;

function broadcast(n: number): Promise<void> {
  io.to(room).emit('message', n, payload);
  return new Promise((resolve) => inFlight.set(n, resolve));
}

async function run({ width, keys }: Load, limit: TurnLimit): Promise<Sample> {
  const latenciesMs: number[] = [];
  let finished = 0;
  const loop = async (admit: Admit): Promise<void> => {
    while (admit()) {
      const sentMs = performance.now();
      await (keys === undefined ? broadcast(serial++) : store.increment(`client-${serial++ % keys}`));
      finished++;
      if (width === 1) latenciesMs.push(performance.now() - sentMs);
    }
  };
  const drive: Drive = (admit, clientsMax) =>
    Promise.all(Array.from({ length: Math.min(width, clientsMax) }, () => loop(admit)));
  return { ...(await runTurn(limit, drive, () => finished)), latenciesMs };
}

async function obey(order: Order): Promise<unknown> {
  switch (order.type) {
    case 'listen':
      await once(server.listen(0, '127.0.0.1'), 'listening');
      return (server.address() as AddressInfo).port;
    case 'connect':
      client = connect(`http://127.0.0.1:${order.port}`, { transports: ['websocket'], auth: { room } });
      client.on('message', (n: number) => {
        inFlight.get(n)!();
        inFlight.delete(n);
      });
      return new Promise<void>((resolve, reject) => client!.once('connect', resolve).once('connect_error', reject));
    case 'run':
      return run(order, order.limit);
    case 'close':
      client?.close();
      await io.close();
      return close();
  }
}

obeyOrders(obey);
