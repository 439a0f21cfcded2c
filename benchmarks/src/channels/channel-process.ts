// A process of the channels suite. It opens a handle or connects to Redis, and then takes the role that it is given.
import { once } from 'node:events';
import * as coterie from 'coterie';
import { Redis } from 'ioredis';
import { obeyOrders } from '../groups/deployed-process.js';
import type { TurnLimit } from '../method/turn-limit.js';
import { coterieBus, redisBus, type Fail, type RedisConnections } from './buses.js';
import type { Load } from './cases.js';
import { answerCalls, startCaller, type Transport } from './moleculer-calls.js';
import { answerMessages, startPublisher, type Bus, type RunLoad } from './traffic.js';

/** What the process opens. Socket.IO's clients need `nothing`. */
export type Opening =
  | { readonly open: 'peer'; readonly options: coterie.PeerOptions }
  | { readonly open: 'shared peer'; readonly options: coterie.SharedPeerOptions }
  | { readonly open: 'client'; readonly options: Parameters<typeof coterie.connect>[0] }
  | { readonly open: 'redis'; readonly port: number; readonly pipelined: boolean }
  | { readonly open: 'nothing' };

/** A request to the process. `failure` is answered only with an error. */
export type Order =
  | { readonly type: 'leads' | 'publish' | 'answer calls' | 'call' | 'failure' }
  | { readonly type: 'subscribe'; readonly subscriber: number }
  | { readonly type: 'serve'; readonly onLog: boolean }
  | { readonly type: 'broadcast'; readonly ports: readonly number[] }
  | { readonly type: 'run'; readonly load: Load; readonly limit: TurnLimit };

async function openKv(opening: Opening): Promise<coterie.Peer | coterie.SharedPeer | coterie.Client | undefined> {
  if (opening.open === 'client') return coterie.connect(opening.options);
  if (opening.open !== 'peer' && opening.open !== 'shared peer') return undefined;
  const peer = await (opening.open === 'peer'
    ? coterie.openPeer(opening.options)
    : coterie.openSharedPeer(opening.options));
  await peer.ready({ timeoutMs: 60_000 });
  return peer;
}

async function openRedis(opening: Opening): Promise<RedisConnections | undefined> {
  if (opening.open !== 'redis') return undefined;
  const publisher = new Redis(opening.port, '127.0.0.1', { enableAutoPipelining: opening.pipelined });
  const subscriber = new Redis(opening.port, '127.0.0.1');
  // A subscription that overtakes ioredis's ready check breaks the connection.
  await Promise.all([once(publisher, 'ready'), once(subscriber, 'ready')]);
  return { publisher, subscriber };
}

const given = JSON.parse(process.argv[2]!) as Opening;
const kv = await openKv(given);
const redis = await openRedis(given);
let fail: Fail;
const failure = new Promise<unknown>((resolve) => (fail = resolve));
const openBus = (): Bus => (kv === undefined ? redisBus(redis!, fail) : coterieBus(kv, fail));
const transport = (): Transport =>
  given.open === 'redis' ? { port: given.port, enableAutoPipelining: given.pipelined } : { kv: kv! };
let run: RunLoad;

async function obey(order: Order): Promise<unknown> {
  switch (order.type) {
    case 'leads':
      return (await kv?.status())?.role === 'leader';
    case 'subscribe':
      return answerMessages(openBus(), order.subscriber);
    case 'publish':
      run = await startPublisher(openBus());
      return null;
    case 'serve':
      return (await import('./broadcasts.js')).serveBroadcasts(kv ?? redis!, order.onLog);
    case 'broadcast':
      run = await (await import('./broadcasts.js')).startBroadcaster(order.ports, fail);
      return null;
    case 'answer calls':
      return answerCalls(transport());
    case 'call':
      run = await startCaller(transport());
      return null;
    case 'run':
      return run(order.load, order.limit);
    case 'failure':
      throw await failure;
  }
}

obeyOrders(obey);
