// Redis's side of the one-host workloads, through one connection of npm's `ioredis`.
import { Redis } from 'ioredis';
import { keyName, PutLoad, randomValues, type Put } from '../load/put-load.js';
import { serveWorker } from '../load/serve-worker.js';
import type { Workload } from '../load/worker-messages.js';

const lockTtlMs = 10_000;
const keysPerFill = 1_000;

const { port } = JSON.parse(process.argv[2] ?? '{}') as { port: number };
const redis = new Redis({ host: '127.0.0.1', port });
let locks = 0;

const workloads: Partial<Record<Workload, Put>> = {
  put: (key, value) => redis.set(key, value),
  async get(key) {
    if ((await redis.get(key)) === null) throw new Error('wrong result');
  },
  async lock(key) {
    const name = `${key}-${locks++}`;
    if ((await redis.set(name, 'holder', 'PX', lockTtlMs, 'NX')) === null) throw new Error('wrong result');
    await redis.del(name);
  },
};

serveWorker({
  load: (options) => new PutLoad(workloads[options.workload ?? 'put']!, options),
  async fill({ keys, valueBytes }) {
    const values = randomValues(valueBytes);
    for (let first = 0; first < keys; first += keysPerFill) {
      const numbers = Array.from({ length: Math.min(keysPerFill, keys - first) }, (_, i) => first + i);
      await redis.mset(numbers.flatMap((n) => [keyName(n), values[n % values.length]!]));
    }
  },
  status: () => ({ ready: true, term: 0 }),
  counts: () => ({}),
  close: () => redis.quit().then(() => undefined),
});
