import type { CoterieError } from 'coterie';
import type { Scene } from '../costs/calls.js';

/** The writes of one key, job or other item. */
interface Item {
  /** By their names in the manual, with any variant after a space. The first creates the item. `n` differs per call. */
  readonly writes: Readonly<Record<string, (n: number) => Promise<unknown>>>;
  read(): Promise<unknown>;
}

const ttlMs = 3_600_000;

const items: readonly ((scene: Scene) => Item)[] = [
  ({ coterie, kv }) => ({
    writes: {
      'kv.put': (n) => kv.put('key', String(n)),
      'kv.put with a TTL': (n) => kv.put('key', String(n), { ttlMs }),
      'kv.delete': () => kv.delete('key'),
      'kv.add': (n) => kv.add('key', n),
      'kv.txn': (n) => kv.txn({ compare: [kv.cmp.version('key', '>', 0)], success: [kv.op.put('key', String(n))] }),
      'kv.update': (n) => kv.update('key', (old = '') => `${old}${n}`),
      'kv.expire': () => kv.expire('key', { ttlMs }),
      clear: () => coterie.clear(kv, { prefix: 'key' }),
    },
    read: async () => [(await kv.get('key'))?.value, Number.isFinite(await kv.ttl('key'))],
  }),
  ({ coterie, kv }) => {
    const counter = coterie.createCounters(kv).counter('hits');
    return { writes: { 'counter.add': (n) => counter.add(n) }, read: () => counter.get() };
  },
  ({ coterie, kv }) => {
    const cache = coterie.createCache<number>(kv, { name: 'prices', load: () => 0 });
    return {
      writes: {
        'cache.set': (n) => cache.set('key', n),
        'cache.invalidate': () => cache.invalidate('key'),
        'cache.clear': () => cache.clear(),
      },
      read: () => cache.get('key'),
    };
  },
  ({ coterie, kv }) => {
    const queue = coterie.createQueue<number>(kv, { name: 'jobs' });
    return {
      writes: {
        'queue.add': (n) => queue.add(n, { id: 'job' }),
        'queue.addBulk': (n) => queue.addBulk([{ data: n, id: 'job' }]),
        'queue.cancel': () => queue.cancel('job'),
        'queue.drain': () => queue.drain(),
        'queue.pause': () => queue.pause(),
        'queue.resume': () => queue.resume(),
      },
      read: async () => [(await queue.get('job'))?.data, await queue.isPaused()],
    };
  },
  ({ coterie, kv }) => {
    const topic = coterie.createTopics(kv).topic<number>('events');
    async function read(): Promise<number[]> {
      await topic.publish(0);
      const published: number[] = [];
      for await (const { data } of topic.subscribe({ from: 'earliest' })) {
        if (data === 0) break;
        published.push(data);
      }
      return published;
    }
    return { writes: { 'topic.publish': (n) => topic.publish(n) }, read };
  },
  ({ kv }) => {
    const received: string[] = [];
    let subscribed: Promise<unknown> | undefined;
    let onLast: () => void;
    const subscribe = (): Promise<unknown> =>
      (subscribed ??= kv.subscribe({ all: true }, ({ channel, value }) =>
        channel === 'last' ? onLast() : received.push(value),
      ));
    async function read(): Promise<string[]> {
      await subscribe();
      await Promise.all([new Promise<void>((resolve) => (onLast = resolve)), kv.publish('last', '')]);
      return received;
    }
    const writes: Item['writes'] = {
      'kv.subscribe': subscribe,
      'kv.publish': (n) => kv.publish('room', String(n)),
      'kv.publish to another channel': (n) => kv.publish('lobby', String(n)),
    };
    return { writes, read };
  },
  ({ coterie, kv }) => {
    const barrier = coterie.createBarriers(kv).barrier('gate');
    return {
      writes: {
        'barrier.hold': () => barrier.hold(),
        'barrier.hold ephemeral': () => barrier.hold({ ephemeral: true }),
        'barrier.release': () => barrier.release(),
      },
      read: () => barrier.release(),
    };
  },
  ({ coterie, kv }) => {
    const latch = coterie.createBarriers(kv).latch('ready');
    return {
      writes: {
        'latch.init': () => latch.init(5),
        'latch.countDown': (n) => latch.countDown(`party-${n}`),
        'latch.delete': () => latch.delete(),
      },
      read: () => latch.countDown('last'),
    };
  },
  ({ coterie, kv }) => {
    const limiter = coterie.createRateLimiter(kv, { name: 'api', rate: 4, perMs: ttlMs, timeoutMs: ttlMs });
    return { writes: { 'limiter.take': (n) => limiter.take('key', n) }, read: () => limiter.take('key') };
  },
];

/** Two writes whose outcome depends on whether the first was awaited. */
export interface Reordering {
  readonly calls: readonly string[];
  readonly text: string;
}

/** Revisions and times differ between two runs. */
const comparedFields = ['ok', 'value', 'deleted', 'succeeded', 'changed', 'added'];
const settled = (call: Promise<unknown>): Promise<unknown> =>
  call.catch((error: unknown) => (error as CoterieError).code);

async function outcome(item: Item, [first, second]: string[], exists: boolean, awaited: boolean): Promise<string> {
  if (exists) await Object.values(item.writes)[0]!(1);
  const pending = settled(item.writes[first!]!(2));
  if (awaited) await pending;
  const results = await Promise.all([pending, settled(item.writes[second!]!(3))]);
  return JSON.stringify([...results, await settled(item.read())], comparedFields);
}

/** Makes every pair of an item's writes in order and together, on a missing item and on an existing one. */
export async function findReorderings(newScene: () => Scene): Promise<Reordering[]> {
  const found: Reordering[] = [];
  for (const open of items) {
    const names = Object.keys(open(newScene()).writes);
    for (const pair of names.flatMap((first) => names.map((second) => [first, second]))) {
      for (const exists of [false, true]) {
        const inOrder = await outcome(open(newScene()), pair, exists, true);
        const together = await outcome(open(newScene()), pair, exists, false);
        if (together === inOrder) continue;
        const text = `${pair.join(', ')} (${exists ? 'existing' : 'missing'}): ${together} instead of ${inOrder}`;
        found.push({ calls: pair.map((name) => name.split(' ')[0]!), text });
      }
    }
  }
  return found;
}
