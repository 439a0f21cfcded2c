// One process of a shared peer, with its callers.
import { openSharedPeer } from 'coterie';
import { fill } from '../load/fill.js';
import { keyName, randomValues } from '../load/put-load.js';
import { serveWorker } from '../load/serve-worker.js';
import { startLoad } from '../load/workloads.js';

const { dataDir } = JSON.parse(process.argv[2] ?? '{}') as { dataDir: string };
const shared = await openSharedPeer({ name: 'a', dataDir, cluster: { id: 'bench', solo: true } });

serveWorker({
  load: (options) => startLoad(shared, options),
  async fill({ keys, valueBytes }) {
    const values = randomValues(valueBytes);
    await fill(shared, keys, (n) => [keyName(n), values[n % values.length]!]);
  },
  status: () => ({ ready: true, term: 0 }),
  counts: () => ({}),
  close: () => shared.close(),
});
