// Coterie's side of each workload. etcd-load/workloads.go does the same through etcd's client: keep the two in step.
import type { Consistency, Kv } from '@coterie/kv';
import { patiently } from './fill.js';
import { keyName, PutLoad, randomValues, type Load, type LoadHooks, type Put } from './put-load.js';
import type { LoadOptions, Workload } from './worker-messages.js';

const rangeKeys = 100;
const writeShare = 0.1;
/** The longest row. A lease that an interrupted run leaves behind has no keys, and expires. */
const leaseTtlMs = 600_000;
const watchedKey = 'bench/watched';
const deliveryMsMax = 10_000;
const historyWriters = 256;

interface Prepared extends LoadHooks {
  readonly operate: Put;
}

const failure = (code: string): Error => Object.assign(new Error(code), { code });

const workloads: Readonly<Record<Workload, (kv: Kv, options: LoadOptions) => Prepared | Promise<Prepared>>> = {
  put: (kv) => ({ operate: (key, value) => kv.put(key, value) }),
  get: (kv) => ({ operate: reader(kv, 'linearizable') }),
  'get-lease': (kv) => ({ operate: reader(kv, 'lease'), local: true }),
  'get-serializable': (kv) => ({ operate: reader(kv, 'serializable'), local: true }),
  range: (kv, { keys }) => ({ operate: rangeReader(kv, keys) }),
  'range-random': (kv, { keys }) => ({ operate: () => randomRange(kv, keys) }),
  lock: freeLocks,
  'lock-hot': contendedLock,
  'get-old': async (kv, options) => ({ operate: oldReader(kv, await writeHistory(kv, options)) }),
  async 'get-old-hot'(kv, options) {
    const read = oldReader(kv, await writeHistory(kv, { ...options, keys: 1 }));
    return { operate: () => read(keyName(0)) };
  },
  'range-old': async (kv, options) => ({ operate: rangeReader(kv, options.keys, await writeHistory(kv, options)) }),
  mixed(kv) {
    const read = reader(kv, 'linearizable');
    return { operate: (key, value) => (Math.random() < writeShare ? kv.put(key, value) : read(key)) };
  },
  cas: (kv) => ({ operate: (key, value) => swap(kv, key, value) }),
  'cas-hot': (kv) => ({ operate: (_, value) => swap(kv, keyName(0), value) }),
  'keep-alive': keepAlive,
  watch: fanOut,
};

/** Sets up a workload and starts its clients. Workloads that read need existing keys. */
export async function startLoad(kv: Kv, options: LoadOptions): Promise<Load> {
  const { operate, ...hooks } = await workloads[options.workload ?? 'put'](kv, options);
  return new PutLoad(operate, options, hooks);
}

function reader(kv: Kv, consistency: Consistency): (key: string) => Promise<void> {
  const options = { consistency };
  return async (key) => {
    if ((await kv.get(key, options)) === undefined) throw failure('wrong result');
  };
}

function rangeReader(kv: Kv, keys: number, revision?: number): () => Promise<void> {
  return async () => {
    // With a power of ten as `keys`, each of these prefixes matches 111 keys: 12, 120 to 129, and 1200 to 1299.
    const prefix = keyName(keys / 1000 + Math.floor(Math.random() * (keys / 100 - keys / 1000)));
    const { entries } = await kv.range({ prefix }, { limit: rangeKeys, revision });
    if (entries.length !== rangeKeys) throw failure('wrong result');
  };
}

/** The range has an end, because etcd counts all its keys, whatever the limit. Numbers of one length sort in order. */
async function randomRange(kv: Kv, keys: number): Promise<void> {
  const n = keys / 10 + Math.floor(Math.random() * (keys - keys / 10 - rangeKeys));
  const { entries } = await kv.range({ gte: keyName(n), lt: keyName(n + rangeKeys) }, { limit: rangeKeys });
  if (entries.length !== rangeKeys) throw failure('wrong result');
}

/** Acquires and releases a lock. Every name is new, so the lock is free. */
async function freeLocks(kv: Kv): Promise<Prepared> {
  // Loaded here, so that it adds nothing to the memory of other rows.
  const locks = (await import('@coterie/recipes')).createLocks(kv);
  let count = 0;
  return { operate: async (key) => (await locks.mutex(`${key}-${count++}`).acquire()).release() };
}

/** Acquires and releases the one lock that all clients want. */
async function contendedLock(kv: Kv): Promise<Prepared> {
  const locks = (await import('@coterie/recipes')).createLocks(kv);
  return { operate: async () => (await locks.mutex('hot').acquire()).release() };
}

function oldReader(kv: Kv, revision: number): (key: string) => Promise<void> {
  return async (key) => {
    const entry = await kv.get(key, { revision });
    if (entry === undefined || entry.modRevision > revision) throw failure('wrong result');
  };
}

/** Writes the later changes, one revision each, with the overwrites spread evenly. @returns the revision before them */
async function writeHistory(kv: Kv, { keys, valueBytes, later }: LoadOptions): Promise<number> {
  const { overwrites, unrelated, unrelatedKeys = keys } = later!;
  const total = overwrites + unrelated;
  const values = randomValues(valueBytes);
  const { revision } = await kv.range({ all: true }, { limit: 1 });
  let next = 0;
  const writer = async (): Promise<void> => {
    for (let n = next++; n < total; n = next++) {
      const [prefix, count] = (n * overwrites) % total < overwrites ? ['', keys] : ['unrelated/', unrelatedKeys];
      const key = prefix + keyName(Math.floor(Math.random() * count));
      await patiently(() => kv.put(key, values[n % values.length]!));
    }
  };
  await Promise.all(Array.from({ length: historyWriters }, writer));
  return revision;
}

/** One successful swap: a read, then conditional puts until one succeeds. A conflict returns the current entry. */
async function swap(kv: Kv, key: string, value: string): Promise<void> {
  for (let current = await kv.get(key); current !== undefined;) {
    const result = await kv.put(key, value, { ifRevision: current.modRevision });
    if (result.ok) return;
    current = result.current;
  }
  throw failure('wrong result');
}

/** One renewal. There is a lease for each client. */
async function keepAlive(kv: Kv, { clients }: LoadOptions): Promise<Prepared> {
  const grant = { ttlMs: leaseTtlMs, keepAlive: false };
  const idle = await Promise.all(Array.from({ length: clients }, () => kv.lease(grant)));
  return {
    async operate() {
      const lease = idle.pop()!;
      try {
        await lease.renew();
      } finally {
        idle.push(lease);
      }
    },
    release: () => Promise.all(idle.map((lease) => lease.close())),
  };
}

/** One put, until it is acknowledged and the last watch has delivered it. For a single client. */
async function fanOut(kv: Kv, { watchers = 1 }: LoadOptions): Promise<Prepared> {
  let current = { value: '', missing: 0, done: (): void => undefined };
  let sequence = 0;
  const watches = Array.from({ length: watchers }, () => kv.watch(watchedKey));
  await Promise.all(watches.map(({ ready }) => ready));
  // If a watch fails, the following operations time out and count as errors.
  const consumers = Promise.allSettled(
    watches.map(async (watch) => {
      for await (const { events } of watch) {
        for (const event of events) {
          if (event.type === 'put' && event.entry.value === current.value && --current.missing === 0) current.done();
        }
      }
    }),
  );
  return {
    async operate(_, random) {
      const value = `${++sequence} ${random}`.slice(0, random.length);
      let late: NodeJS.Timeout | undefined;
      const delivered = new Promise<void>((done, fail) => {
        current = { value, missing: watchers, done };
        late = setTimeout(() => fail(failure('event not delivered')), deliveryMsMax);
      });
      try {
        await Promise.all([kv.put(watchedKey, value), delivered]);
      } finally {
        clearTimeout(late);
      }
    },
    release: () => Promise.all([...watches.map((watch) => watch.close()), consumers]),
  };
}
