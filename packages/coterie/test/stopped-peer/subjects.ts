import path from 'node:path';
import * as coterie from '../../src/index.js';
import type { Kv, QueueJob } from '../../src/index.js';

/** These sessions outlast the test, so their expiry cannot be what ends a wait. */
export const lasting = { ttlMs: 600_000 };
/** A wait for a lock ends with its session. */
const brief = { ttlMs: 6_000 };
export const by = { author: 'ann' };
export const instance = { name: 'api', address: '127.0.0.1', port: 1 };

export type Subjects = Awaited<ReturnType<typeof subjectsOn>>;

/** An object of each type in the API, in a state in which its waits block. */
export async function subjectsOn(kv: Kv, dir: string) {
  const parts = [coordination(kv), locking(kv), messaging(kv), discovery(kv), configuration(kv, dir)] as const;
  const [a, b, c, d, e] = await Promise.all(parts);
  return { kv, lease: await kv.lease(lasting), otherLease: await kv.lease(lasting), ...a, ...b, ...c, ...d, ...e };
}

async function coordination(kv: Kv) {
  const barriers = coterie.createBarriers(kv, lasting);
  const barrier = barriers.barrier('start');
  const latch = barriers.latch('warm');
  const pair = barriers.doubleBarrier('pair', 2);
  const [round] = await Promise.all([pair.enter(), pair.enter(), barrier.hold(), latch.init(1)]);
  // A party that stays in the round, also when this store closes.
  const [party] = (await kv.range({ prefix: '~recipes/' })).entries.filter(({ key }) => key.includes('/pair/'));
  await kv.put(`${party!.key}0`, party!.value);
  const counters = coterie.createCounters(kv);
  const cron = coterie.createCron(kv, lasting);
  const limiterThat = (onUnavailable: 'deny' | 'allow' | 'local') =>
    coterie.createRateLimiter(kv, { name: onUnavailable, rate: 1, perMs: 3_600_000, localShare: 1, onUnavailable });
  const limiter = limiterThat('deny');
  await limiter.take('used');
  const cache = coterie.createCache(kv, { name: 'prices', load: () => 1 });
  await cache.ready();
  return {
    barrier,
    latch,
    round,
    limiter,
    cache,
    cron,
    doubleBarrier: barriers.doubleBarrier('crowd', 100),
    allowingLimiter: limiterThat('allow'),
    localLimiter: limiterThat('local'),
    newCache: coterie.createCache(kv, { name: 'new' }),
    counter: counters.counter('visits'),
    sequence: counters.sequence('orders'),
    ids: coterie.createIds(kv).block('users'),
    cronJob: await cron.schedule('yearly', '0 0 29 2 *', () => undefined),
    coordinator: coterie.createRunCoordinator(kv),
  };
}

async function locking(kv: Kv) {
  const holder = coterie.createLocks(kv, lasting);
  const locks = coterie.createLocks(kv, brief);
  await holder.semaphore('pool', { limit: 1 }).acquire();
  return {
    locks,
    lock: await holder.mutex('door').acquire(),
    writeLock: await holder.rw('book').write(),
    lead: await coterie.createElections(kv, lasting).election('chair').campaign(),
    mutex: locks.mutex('door'),
    rw: locks.rw('book'),
    semaphore: locks.semaphore('pool', { limit: 1 }),
    election: coterie.createElections(kv, brief).election('chair'),
    singleton: coterie.createSingletons(kv, lasting).singleton<{ ask(): void }>('vacant'),
  };
}

async function messaging(kv: Kv) {
  const queue = coterie.createQueue(kv, { name: 'idle', resultRetentionMs: 600_000 });
  await queue.add(1, { id: 'may' });
  const busy = coterie.createQueue(kv, { name: 'busy' });
  await busy.add(1);
  const job = await new Promise<QueueJob<unknown>>((resolve) =>
    busy.process((running) => {
      resolve(running);
      return new Promise((end) => running.signal.addEventListener('abort', end));
    }, lasting),
  );
  const topics = coterie.createTopics(kv);
  const messageOf = async (name: string) => {
    const subscription = topics.topic(name).subscribe({ group: 'mail', ackTimeoutMs: 600_000 });
    await subscription.ready;
    await topics.topic(name).publish(1);
    return (await subscription.next()).value as coterie.TopicMessage<unknown>;
  };
  return {
    queue,
    job,
    message: await messageOf('orders'),
    otherMessage: await messageOf('refunds'),
    topic: topics.topic('quiet'),
    emptyQueue: coterie.createQueue(kv, { name: 'empty' }),
  };
}

async function discovery(kv: Kv) {
  const registry = coterie.createRegistry(kv, lasting);
  const registration = await registry.register(instance);
  const service = registry.service('api');
  await service.ready();
  // A caller that never confirms a drain.
  await kv.put('~recipes/service-readers/stuck', '{"seen":0}');
  return { registry, registration, service, draining: await registry.register({ ...instance, name: 'old' }) };
}

async function configuration(kv: Kv, dir: string) {
  const config = coterie.createConfig(kv, { ...lasting, cipher: { keyId: 'k', keys: { k: new Uint8Array(32) } } });
  const namespace = config.namespace('app');
  const draftOf = async (fee: number) => (await namespace.draft()).set('fee', fee);
  await (await draftOf(1)).publish(by);
  const gray = await namespace.gray.start({ ...by, name: 'trial', draft: await draftOf(2), rules: [{ percent: 0 }] });
  const fallback = { fallbackFile: path.join(dir, 'last-good.json') };
  return {
    config,
    namespace,
    gray,
    fallback,
    grays: namespace.gray,
    drafts: namespace.drafts,
    draft: await draftOf(3),
    configClient: await namespace.client(fallback),
  };
}
