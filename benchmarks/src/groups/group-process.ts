// A process of the groups suite: a member, a remote client, or a client of Redis.
import { subscribe } from 'node:diagnostics_channel';
import type { Socket } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { obeyOrders, openKv, type ProcessOptions, type StoreOptions } from './deployed-process.js';

/** A request to the process. */
export type Order =
  | { readonly type: 'publish'; readonly topic: string; readonly messages: number; readonly bytes: number }
  | { readonly type: 'drain'; readonly topic: string; readonly workers: number; readonly workMs: number }
  | { readonly type: 'progress' | 'stop' | 'leads' | 'close' };

/** What the process has done since `drain`. Times are in ms since the epoch. */
export interface Progress {
  readonly handled: number;
  readonly beganMs: number;
  readonly endedMs: number;
  /** Received on the connections that the process has opened. */
  readonly bytes: number;
}

interface Broker {
  publish(topic: string, data: string): Promise<unknown>;
  /** One worker. It yields a function that acknowledges the next message. */
  consume(topic: string, signal: AbortSignal): AsyncIterable<() => Promise<unknown>>;
  leads(): boolean;
  close(): Promise<unknown>;
}

const sockets: Socket[] = [];
subscribe('net.client.socket', (message) => void sockets.push((message as { socket: Socket }).socket));
const bytesRead = (): number => sockets.reduce((sum, socket) => sum + socket.bytesRead, 0);
const nowMs = (): number => performance.timeOrigin + performance.now();

async function coterieBroker(given: StoreOptions): Promise<Broker> {
  const { coterie, kv, peer } = await openKv(given);
  const topics = coterie.createTopics(kv);
  return {
    publish: (topic, data) => topics.topic(topic).publish(data),
    async *consume(topic, signal) {
      for await (const message of topics.topic(topic).subscribe({ group: 'g', maxInFlight: 100, signal }))
        yield () => message.ack();
    },
    leads: () => peer?.status().role === 'leader',
    close: () => kv.close(),
  };
}

async function redisBroker(port: number): Promise<Broker> {
  const redis = new (await import('ioredis')).Redis({ host: '127.0.0.1', port });
  const groups = new Map<string, Promise<unknown>>();
  return {
    async publish(topic, data) {
      if (!groups.has(topic)) groups.set(topic, redis.xgroup('CREATE', topic, 'g', '0', 'MKSTREAM'));
      await groups.get(topic);
      await redis.xadd(topic, '*', 'data', JSON.stringify(data));
    },
    async *consume(topic) {
      for (;;) {
        const read: unknown = await redis.xreadgroup('GROUP', 'g', 'worker', 'COUNT', 1, 'STREAMS', topic, '>');
        if (read === null) return;
        const [[, [[id]]]] = read as [[string, [[string]]]];
        yield () => redis.xack(topic, 'g', id);
      }
    },
    leads: () => true,
    close: () => redis.quit(),
  };
}

const options = JSON.parse(process.argv[2] ?? '{}') as ProcessOptions;
const broker = await ('redisPort' in options ? redisBroker(options.redisPort) : coterieBroker(options));
let progress = { handled: 0, beganMs: 0, endedMs: 0, bytes: 0 };
let stop = new AbortController();
let working: Promise<unknown> = Promise.resolve();

async function work(topic: string, workMs: number): Promise<void> {
  for await (const ack of broker.consume(topic, stop.signal)) {
    if (workMs > 0) await sleep(workMs);
    await ack();
    progress.handled++;
    progress.endedMs = nowMs();
  }
}

async function obey(order: Order): Promise<unknown> {
  switch (order.type) {
    case 'publish':
      await Promise.all(
        Array.from({ length: order.messages }, () => broker.publish(order.topic, 'x'.repeat(order.bytes))),
      );
      return undefined;
    case 'drain':
      stop = new AbortController();
      progress = { handled: 0, beganMs: nowMs(), endedMs: 0, bytes: bytesRead() };
      // A worker's error ends the process, and with it the suite.
      working = Promise.all(Array.from({ length: order.workers }, () => work(order.topic, order.workMs)));
      return undefined;
    case 'progress':
      return { ...progress, bytes: bytesRead() - progress.bytes } satisfies Progress;
    case 'stop':
      stop.abort();
      return working;
    case 'leads':
      return broker.leads();
    case 'close':
      return broker.close();
  }
}

obeyOrders(obey);
