// One process of a shared peer, with its callers.
import { openSharedPeer } from 'coterie';
import { fill } from '../load/fill.js';
import { keyName, randomValues } from '../load/put-load.js';
import { serveWorker } from '../load/serve-worker.js';
import { startLoad } from '../load/workloads.js';
import type { CoterieMemberOptions } from './coterie-member.js';

const given = JSON.parse(process.argv[2] ?? '{}') as CoterieMemberOptions | { dataDir: string };
const { dataDir } = given;
const shared = await openSharedPeer(
  'peers' in given
    ? {
        name: given.name,
        dataDir,
        listen: { port: given.port, host: '127.0.0.1' },
        cluster: { id: 'bench', peers: given.peers },
      }
    : { name: 'a', dataDir, cluster: { id: 'bench', solo: true } },
);

serveWorker({
  load: (options) => startLoad(shared, options),
  async fill({ keys, valueBytes }) {
    const values = randomValues(valueBytes);
    await fill(shared, keys, (n) => [keyName(n), values[n % values.length]!]);
  },
  async status() {
    const { state, leader } = await shared.status();
    return { ready: state === 'ready', term: 0, ...(leader === undefined ? {} : { leader }) };
  },
  counts: () => ({}),
  close: () => shared.close(),
});
