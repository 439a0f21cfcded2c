import { setTimeout as sleep } from 'node:timers/promises';
import type { Peer, PeerOptions } from 'coterie';
import { ServiceBroker, type Context } from 'moleculer';
import { CoterieCacher, CoterieTransporter } from '../moleculer.js';
import { serve } from './cluster.js';

export type Calls = Awaited<ReturnType<typeof start>>;

async function start(kv: Peer, { name }: PeerOptions) {
  const cacher = new CoterieCacher({ kv, ttl: 600 });
  const broker = new ServiceBroker({
    nodeID: name,
    transporter: new CoterieTransporter({ kv }),
    cacher,
    logger: false,
    requestTimeout: 5_000,
    retryPolicy: { enabled: true },
    registry: { preferLocal: false },
    heartbeatInterval: 1,
    heartbeatTimeout: 5,
  });
  const events: unknown[] = [];
  let runs = 0;
  broker.createService({
    name: 'shop',
    actions: {
      node: () => name,
      price: {
        cache: { keys: ['id'], lock: { enabled: true } },
        handler: ({ params }: Context<{ id: string }>) => sleep(100, `${params.id}, run ${++runs} of ${name}`),
      },
      large: { cache: true, handler: () => 'x'.repeat(2 ** 21) },
    },
    events: { sold: ({ params }: Context) => void events.push(params) },
  });
  await broker.start();
  return {
    action: (action: string, params?: object, nodeID?: string) =>
      broker.call<string, unknown>(action, params, nodeID ? { nodeID } : {}),
    broadcast: (item: string) => broker.broadcast('sold', { item }),
    events: () => events,
    set: (key: string, ttl?: number) => cacher.set(key, { key }, ttl),
    getWithTTL: (key: string) => cacher.getWithTTL(key),
    keys: async () => (await cacher.getCacheKeys()).map(({ key }) => key),
    async setAndClean(key: string, pattern: string) {
      void cacher.set(key, { key });
      await cacher.clean(pattern);
    },
    forgetLock: async (key: string, durationMs: number) => void (await cacher.lock(key, durationMs)),
    tryLock: async (key: string) => (await cacher.tryLock(key))(),
    stop: () => broker.stop(),
  };
}

await serve(start);
