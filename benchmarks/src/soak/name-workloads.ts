import * as coterie from 'coterie';
import { atOnce, inTurn } from '../growth/growth-case.js';
import { receive } from '../growth/topic-cases.js';
import { longSession, openSolo, type Workload } from './workload.js';

/** Uses a recipe under a name that never returns, and closes what it opened. */
type Use = (kv: coterie.Kv, name: string) => Promise<unknown>;

const nothing = (): undefined => undefined;

/** These must remove their own keys. */
const transient: Readonly<Record<string, Use>> = {
  mutex: (kv, name) => atOnce(2, () => coterie.createLocks(kv, longSession).mutex(name).run(nothing)),
  rw: async (kv, name) => (await coterie.createLocks(kv, longSession).rw(name).read()).release(),
  election: async (kv, name) => (await coterie.createElections(kv, longSession).election(name).campaign()).resign(),
  async singleton(kv, name) {
    await using service = coterie.createSingletons(kv, longSession).singleton(name, { echo: (n: number) => n });
    await service.call('echo', 1);
  },
  async barrier(kv, name) {
    const barrier = coterie.createBarriers(kv, longSession).barrier(name);
    await barrier.hold();
    await Promise.all([barrier.wait(), barrier.release()]);
  },
  async latch(kv, name) {
    const latch = coterie.createBarriers(kv, longSession).latch(name);
    await latch.init(1);
    await Promise.all([latch.wait(), latch.countDown('party')]);
    await latch.delete();
  },
  async registry(kv, name) {
    const registry = coterie.createRegistry(kv);
    const registration = await registry.register({ name, address: '127.0.0.1', port: 1 });
    await using service = registry.service(name);
    await service.ready();
    service.pick().done({ ok: true });
    await registration.close();
  },
  async cron(kv, name) {
    const cron = coterie.createCron(kv);
    await (await cron.schedule(name, '0 3 * * *', nothing)).close();
    await cron.remove(name);
  },
  async queue(kv, name) {
    const queue = coterie.createQueue(kv, { name });
    await queue.add(1);
    let worker!: coterie.QueueWorker;
    await new Promise((ran) => (worker = queue.process(ran)));
    await worker.close();
  },
};

/** These store data under their name, by design or until a TTL ends. The workload deletes it. */
const storing: Readonly<Record<string, Use>> = {
  semaphore: (kv, name) => coterie.createLocks(kv, longSession).semaphore(name, { limit: 2 }).run(nothing),
  doubleBarrier: async (kv, name) =>
    (await coterie.createBarriers(kv, longSession).doubleBarrier(name, 1).enter()).leave(),
  counter: (kv, name) => coterie.createCounters(kv).counter(name).add(1),
  sequence: (kv, name) => coterie.createCounters(kv).sequence(name).next(),
  limiter: (kv, name) => coterie.createRateLimiter(kv, { name, rate: 10, perMs: 1_000, timeoutMs: 30_000 }).take(name),
  async ids(kv, name) {
    await using ids = coterie.createIds(kv).block(name, { size: 10 });
    await ids.ready();
  },
  async cache(kv, name) {
    await using cache = coterie.createCache(kv, { name, load: (key) => key });
    await cache.get(name);
    await cache.invalidate(name);
  },
  async config(kv, name) {
    const namespace = coterie.createConfig(kv).namespace<{ n: number }>(name);
    await (await namespace.draft()).set('n', 1).publish({ author: 'soak' });
    await (await namespace.client()).close();
  },
  async topic(kv, name) {
    const topic = coterie.createTopics(kv).topic(name);
    await topic.publish(1);
    await using subscription = topic.subscribe({ group: name, from: 'earliest' });
    await receive(subscription);
  },
};

/** Any other key stays, and is counted. */
async function deleteNamedKeys(kv: coterie.Kv): Promise<void> {
  const deletions: Promise<unknown>[] = [];
  for await (const { key } of kv.iterate({ gte: '\0' })) if (key.includes('name-')) deletions.push(kv.delete(key));
  await Promise.all(deletions);
}

function withNewNames(uses: Readonly<Record<string, Use>>, cleanUp?: (kv: coterie.Kv) => Promise<unknown>): Workload {
  return async ({ folder }) => {
    const [kv, all] = [await openSolo(folder), Object.values(uses)];
    const round = async (n: number): Promise<number> => {
      const count = await inTurn(10 * all.length, (at) => all[at % all.length]!(kv, `name-${n}-${at}`), all.length);
      await cleanUp?.(kv);
      return count;
    };
    // A topic is trimmed five seconds after a message.
    return { kv, round, lingerMs: 'topic' in uses ? 5_000 : 1_000 };
  };
}

export const nameWorkloads: Readonly<Record<string, Workload>> = {
  'transient-names': withNewNames(transient),
  'stored-names': withNewNames(storing, deleteNamedKeys),
};
