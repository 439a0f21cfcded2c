import type { CallOptions, Kv, ErrorCode } from 'coterie';
import { callKinds, keyOf, type Call, type Scene } from '../costs/calls.js';
import { fill } from '../growth/growth-case.js';

/** A row of the table. Each round of calls has a `Scene` with a namespace of its own. */
export interface EverydayCall {
  /** Stores what the calls need. */
  readonly seed?: (scene: Scene) => Promise<unknown>;
  /** Creates a handle, which is never closed. */
  readonly prepare: (scene: Scene) => Call | Promise<Call>;
  /** Does what the calls wait for. It runs in the member's process. */
  readonly release?: (scene: Scene) => Promise<unknown>;
  /** The error that the manual promises beyond so many pending calls. */
  readonly limit?: { readonly calls: number; readonly code: ErrorCode };
  /** The same, but only in a shared peer's process. */
  readonly sharedLimit?: EverydayCall['limit'];
  /** The function that a warning about too many handles must name. */
  readonly factory?: string;
}

const hourMs = 3_600_000;
const lockLimit = { calls: 10_000, code: 'ERR_TOO_LARGE' } as const;
const sharedLimit = { calls: 16_384, code: 'ERR_OVERLOADED' } as const;
const seed = ({ kv, keys }: Scene): Promise<unknown> => fill(keys, (n) => kv.put(keyOf(n), '1'));
const queueOf = ({ coterie, kv }: Scene) =>
  coterie.createQueue<number, number>(kv, { name: 'jobs', resultRetentionMs: hourMs });
const addJobs = (scene: Scene): Promise<unknown> =>
  queueOf(scene).addBulk(Array.from({ length: scene.keys }, (_, data) => ({ data, id: `job-${data}` })));
const limiterOf = ({ coterie, kv }: Scene) => coterie.createRateLimiter(kv, { name: 'api', rate: 100_000 });
const barrierOf = ({ coterie, kv }: Scene) => coterie.createBarriers(kv).barrier('gate');
const latchOf = ({ coterie, kv }: Scene) => coterie.createBarriers(kv).latch('ready');
const view = ({ kv }: Scene) => kv.withEncoding({ value: 'utf8' });

/** @param isRight makes the call, and checks its result */
function using<H>(
  open: (scene: Scene) => H,
  isRight: (handle: H, n: number, opts?: CallOptions) => Promise<boolean> | Promise<void>,
): EverydayCall['prepare'] {
  return (scene) => {
    const handle = open(scene);
    return { make: (n, opts) => isRight(handle, n, opts), succeeded: (result) => result !== false };
  };
}

let channelsUsed = 0;

/** Subscribes to a new channel, as a request does for its reply, and publishes to it. */
async function receivesOwnMessage(kv: Kv, opts?: CallOptions): Promise<boolean> {
  const channel = `reply/${channelsUsed++}`;
  let settle!: (isRight: boolean) => void;
  const received = new Promise<boolean>((resolve) => (settle = resolve));
  await using subscription = await kv.subscribe(channel, ({ value }) => settle(value === channel), opts);
  subscription.signal.addEventListener('abort', () => settle(false));
  await kv.publish(channel, channel, opts);
  return await received;
}

/** The calls, by name. They use only the public API, so that they run on released builds too. */
export const everydayCalls: Readonly<Record<string, EverydayCall>> = {
  put: callKinds.put,
  get: { ...callKinds.get, seed, sharedLimit },
  txn: { ...callKinds.txn, seed },
  range: {
    sharedLimit,
    seed,
    prepare: using(view, async (kv, n, opts) => (await kv.range({ prefix: keyOf(n) }, opts)).entries.length === 1),
  },
  update: {
    sharedLimit,
    prepare: using(view, async (kv, n, opts) => (await kv.update(keyOf(n), (old = '') => `${old}.`, opts)).changed),
  },
  expire: { seed, sharedLimit, prepare: using(view, (kv, n, opts) => kv.expire(keyOf(n), { ...opts, ttlMs: hourMs })) },
  watch: {
    sharedLimit,
    prepare: using(view, async (kv, n, opts) => {
      const signal = opts?.timeoutMs === undefined ? opts?.signal : AbortSignal.timeout(opts.timeoutMs);
      for await (const { events } of kv.watch(keyOf(n), { initial: true, signal })) if (events.length > 0) return true;
      return signal?.aborted === true;
    }),
    release: seed,
  },
  'channel-publish': {
    // In the member's process, so that a worker's messages have somewhere to go.
    seed: ({ kv }) => kv.subscribe({ all: true }, () => undefined),
    prepare: using(view, (kv, n, opts) => kv.publish(keyOf(n), 'a message', opts)),
  },
  'channel-reply': { prepare: using(view, (kv, _, opts) => receivesOwnMessage(kv, opts)) },
  'channel-count': {
    sharedLimit,
    seed: ({ kv }) => kv.subscribe('room', () => undefined),
    prepare: using(view, async (kv, _, opts) => (await kv.subscribers('room', opts))[0]?.count === 1),
  },
  lock: { ...callKinds.lock, limit: lockLimit },
  semaphore: {
    prepare: using(
      ({ coterie, kv }) => coterie.createLocks(kv).semaphore('pool', { limit: 50 }),
      (semaphore, _, opts) => semaphore.run(() => true, opts),
    ),
    limit: lockLimit,
  },
  'barrier-wait': {
    seed: (scene) => barrierOf(scene).hold(),
    prepare: using(barrierOf, (barrier, _, opts) => barrier.wait(opts)),
    release: (scene) => barrierOf(scene).release(),
  },
  'latch-wait': {
    seed: (scene) => latchOf(scene).init(1),
    prepare: using(latchOf, (latch, _, opts) => latch.wait(opts)),
    release: (scene) => latchOf(scene).countDown('party'),
  },
  'counter-add': {
    prepare: using(
      ({ coterie, kv }) => coterie.createCounters(kv).counter('hits'),
      async (counter, _, opts) => (await counter.add(1, opts)) > 0,
    ),
  },
  'id-take': {
    prepare: using(
      ({ coterie, kv }) => coterie.createIds(kv).block('order'),
      async (ids, _, opts) => (await ids.take(opts)) > 0,
    ),
    factory: 'block',
  },
  take: {
    prepare: using(limiterOf, async (limiter, n, opts) => (await limiter.take(keyOf(n), 1, opts)).ok),
    factory: 'createRateLimiter',
  },
  'limiter-wait': {
    prepare: using(limiterOf, async (limiter, _, opts) => (await limiter.wait('smtp', 1, opts)).ok),
    factory: 'createRateLimiter',
  },
  'cache-get': {
    prepare: using(
      ({ coterie, kv }) => coterie.createCache(kv, { name: 'prices', load: (key) => key }),
      async (cache, n, opts) => (await cache.get(keyOf(n), opts)) === keyOf(n),
    ),
    factory: 'createCache',
  },
  'cache-set': { ...callKinds['cache-set'], factory: 'createCache' },
  publish: { ...callKinds.publish, factory: 'createTopics' },
  'queue-add': callKinds['queue-add'],
  'queue-list': {
    sharedLimit,
    seed: addJobs,
    prepare: using(
      queueOf,
      async (queue, _, opts) => (await queue.list('waiting', { ...opts, limit: 1 }))[0]?.data === 0,
    ),
  },
  'queue-result': {
    seed: addJobs,
    prepare: using(queueOf, async (queue, n, opts) => (await queue.result(`job-${n}`, opts)) === n),
    async release(scene) {
      let left = scene.keys;
      let finish: () => void;
      const worker = queueOf(scene).process(({ data }) => data, {
        concurrency: 32,
        onCompleted: () => --left === 0 && finish(),
      });
      await new Promise<void>((resolve) => (finish = resolve));
      await worker.close();
    },
  },
  'service-ready': {
    prepare: using(
      ({ coterie, kv }) => coterie.createRegistry(kv).service('billing'),
      (service, _, opts) => service.ready(opts),
    ),
    factory: 'service',
  },
};
