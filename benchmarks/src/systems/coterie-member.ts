// One member of the cluster that is measured, with the clients that live in its process.
import { createElections, createLocks } from '@coterie/recipes';
import { openPeer } from 'coterie';
import { Budget } from '../budget/budget.js';
import { ThreadTimes } from '../budget/thread-times.js';
import { ConfigWork } from '../config/config-work.js';
import { fill } from '../load/fill.js';
import { keyName, randomValues } from '../load/put-load.js';
import { RegistryWork } from '../registry/registry-work.js';
import { serveWorker } from '../load/serve-worker.js';
import { startLoad } from '../load/workloads.js';

/** What a member process is started with. */
export interface CoterieMemberOptions {
  readonly name: string;
  readonly port: number;
  readonly dataDir: string;
  readonly peers: Readonly<Record<string, string>>;
  /** With it the links are encrypted, and a secret is proved. */
  readonly tls?: { readonly certFile: string; readonly keyFile: string; readonly caFile: string } | undefined;
  /** The port of an etcd gateway. */
  readonly etcdPort?: number | undefined;
  readonly leaseReads?: boolean | undefined;
  readonly autoCompact?: boolean | undefined;
  readonly memoryBytes?: number | undefined;
}

const given = JSON.parse(process.argv[2] ?? '{}') as CoterieMemberOptions;
const { name, port, dataDir, peers, tls, etcdPort, leaseReads, autoCompact, memoryBytes } = given;
const times = new ThreadTimes();
const peer = await openPeer({
  name,
  dataDir,
  leaseReads,
  autoCompact,
  memoryBytes,
  listen: { port, host: '127.0.0.1', tls },
  cluster: { id: 'bench', peers, ...(tls === undefined ? {} : { secret: 'of the benchmarks alone' }) },
});
if (etcdPort !== undefined) {
  // Loaded here, so that it adds nothing to the memory of other rows.
  const { serveEtcd } = await import('coterie/etcd');
  await serveEtcd(peer, { port: etcdPort, open: true });
}

serveWorker({
  load: (options) => startLoad(peer, options),
  async fill({ keys, valueBytes }) {
    const values = randomValues(valueBytes);
    await fill(peer, keys, (n) => [keyName(n), values[n % values.length]!]);
  },
  status() {
    const { state, leader, term } = peer.status();
    return { ready: state === 'ready', term, ...(leader === undefined ? {} : { leader }) };
  },
  async counts() {
    const { walSyncs, walBacklogBytes, store } = await peer.diagnostics();
    const { checkpoints, diskReads, diskWrites } = store;
    return { walSyncs, checkpoints, levelOps: diskReads + diskWrites, backlogBytes: walBacklogBytes };
  },
  turns({ kind, name }) {
    const mutex = createLocks(peer).mutex(name);
    const election = createElections(peer).election(name);
    return async () => {
      if (kind === 'commit') {
        await peer.put(name, kind);
        return () => Promise.resolve();
      }
      if (kind === 'election') {
        const lead = await election.campaign();
        return () => lead.resign();
      }
      const lock = await mutex.acquire();
      return () => lock.release();
    };
  },
  registry: new RegistryWork(peer),
  config: new ConfigWork(peer),
  budget: new Budget(times),
  close: () => peer.close(),
});
