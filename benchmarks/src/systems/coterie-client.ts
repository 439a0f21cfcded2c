// Clients without a replica, in a process of their own.
import { interruptingSignals } from '../interruption.js';
import { fill } from '../load/fill.js';
import { keyName, randomValues } from '../load/put-load.js';
import { serveWorker } from '../load/serve-worker.js';
import { startLoad } from '../load/workloads.js';
import { connectTo, type Target } from './target.js';

const target = JSON.parse(process.argv[2] ?? '{}') as Target;
// A terminal signals all its processes. On a user's cluster, this one must live until it has revoked its leases.
if (target.prefix !== undefined) for (const signal of interruptingSignals) process.on(signal, () => undefined);
const client = await connectTo(target);
const kv = target.prefix === undefined ? client : client.namespace(target.prefix);

serveWorker({
  load: (options) => startLoad(kv, options),
  async fill({ keys, valueBytes }) {
    const values = randomValues(valueBytes);
    await fill(kv, keys, (n) => [keyName(n), values[n % values.length]!]);
  },
  turns: () => () => Promise.reject(new Error('not measured')),
  status: () => ({ ready: true, term: 0 }),
  counts: () => ({}),
  close: () => client.close(),
});
