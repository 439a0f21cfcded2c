import { promisify } from 'node:util';
import type * as Coterie from 'coterie';
import type * as Sessions from 'coterie/express-session';

/** What a call is prepared with. The modules belong to the measured build. */
export interface Scene {
  readonly coterie: typeof Coterie;
  readonly sessions: () => Promise<typeof Sessions>;
  readonly kv: Coterie.Kv;
  /** How many keys the store has. Recipes use as many names. */
  readonly keys: number;
  readonly values: readonly string[];
}

/** A prepared call. */
export interface Call<T = unknown> {
  /**
   * @param n a key's number, below `Scene.keys`
   * @param opts passed on by the calls that the suite `habits` shares
   */
  make(n: number, opts?: Coterie.CallOptions): Promise<T>;
  /** Keeps a call that fails cheaply from passing as a gain. It is separate, so that it adds no promise. */
  succeeded?(result: T): boolean;
}

/** A call that the suite can measure. */
export interface CallKind {
  /** Calls per turn, chosen for about 0.1 s of CPU time. */
  readonly turnCalls: number;
  /** Turns before a measurement. They let V8 optimize the code, and fill caches and retention. */
  readonly warmTurns: number;
  prepare(scene: Scene): Call | Promise<Call>;
}

/** The keys that a range returns. */
export const rangeKeys = 100;
/** Nothing expires during a run. */
const dayMs = 86_400_000;

/** Keys sort by their numbers. */
export const keyOf = (n: number): string => `key/${String(n).padStart(7, '0')}`;

const valueOf = ({ values }: Scene, n: number): string => values[n % values.length]!;

function kind<T>(
  turnCalls: number,
  warmTurns: number,
  prepare: (scene: Scene) => Call<T> | Promise<Call<T>>,
): CallKind {
  return { turnCalls, warmTurns, prepare };
}

async function sessionTouch(scene: Scene): Promise<Call<void>> {
  const store = new (await scene.sessions()).CoterieStore(scene.kv);
  type Data = Parameters<typeof store.set>[1];
  const set = promisify((id: string, data: Data, done: (error: unknown) => void) => store.set(id, data, done));
  const touch = promisify((id: string, data: Data, done: (error: unknown) => void) => store.touch(id, data, done));
  const dataOf = (n: number): Data => {
    const cookie = { originalMaxAge: dayMs, expires: new Date(Date.now() + dayMs) };
    return { cookie, user: valueOf(scene, n) } as Data;
  };
  const batch = 100;
  for (let first = 0; first < scene.keys; first += batch) {
    await Promise.all(Array.from({ length: batch }, (_, i) => set(keyOf(first + i), dataOf(first + i))));
  }
  return { make: (n) => touch(keyOf(n), dataOf(n)) };
}

/** The calls, by name. They use only the public API, so that they run on released builds too. */
export const callKinds = {
  put: kind(4000, 6, (scene) => ({ make: (n, opts) => scene.kv.put(keyOf(n), valueOf(scene, n), opts) })),
  'put-ttl': kind(3000, 7, (scene) => ({ make: (n) => scene.kv.put(keyOf(n), valueOf(scene, n), { ttlMs: dayMs }) })),
  get: kind(10_000, 4, ({ kv }) => ({
    make: (n, opts) => kv.get(keyOf(n), opts),
    succeeded: (entry) => entry !== undefined,
  })),
  range: kind(500, 10, ({ kv, keys }) => ({
    make(n) {
      const first = Math.min(n, keys - rangeKeys);
      return kv.range({ gte: keyOf(first), lt: keyOf(first + rangeKeys) });
    },
    succeeded: ({ entries }) => entries.length === rangeKeys,
  })),
  txn: kind(2000, 8, (scene) => ({
    make(n, opts) {
      const { kv } = scene;
      const key = keyOf(n);
      return kv.txn({ compare: [kv.cmp.version(key, '>', 0)], success: [kv.op.put(key, valueOf(scene, n))] }, opts);
    },
    succeeded: (result) => result.succeeded,
  })),
  lock: kind(1000, 10, ({ coterie, kv }) => {
    const locks = coterie.createLocks(kv);
    return {
      make: async (n, opts) => (await locks.mutex(keyOf(n)).acquire(opts)).release(),
      succeeded: (wasHeld) => wasHeld,
    };
  }),
  'mutex-run': kind(1000, 10, ({ coterie, kv }) => {
    const locks = coterie.createLocks(kv);
    return { make: (n) => locks.mutex(keyOf(n)).run(() => undefined) };
  }),
  take: kind(1000, 12, ({ coterie, kv }) => {
    // A bucket that refilled between two takes would lose its key, so the speed of the machine would choose the path.
    const limiter = coterie.createRateLimiter(kv, { name: 'costs', rate: 1000, perMs: 20 * dayMs, timeoutMs: 60_000 });
    return { make: (n) => limiter.take(keyOf(n)), succeeded: ({ ok }) => ok };
  }),
  // The default retention is 10,000 messages, and a topic is trimmed after each 1,000.
  publish: kind(1000, 16, (scene) => {
    const topic = scene.coterie.createTopics(scene.kv).topic('costs');
    return { make: (n, opts) => topic.publish(valueOf(scene, n), opts) };
  }),
  'session-touch': kind(1000, 10, sessionTouch),
  'cache-set': kind(1000, 12, (scene) => {
    const cache = scene.coterie.createCache<string>(scene.kv, { name: 'costs', ttlMs: dayMs });
    return { make: (n, opts) => cache.set(keyOf(n), valueOf(scene, n), opts) };
  }),
  'queue-add': kind(1000, 12, (scene) => {
    const queue = scene.coterie.createQueue<string>(scene.kv, { name: 'costs' });
    return { make: (n, opts) => queue.add(valueOf(scene, n), opts) };
  }),
} as const satisfies Readonly<Record<string, CallKind>>;

export type CallName = keyof typeof callKinds;
