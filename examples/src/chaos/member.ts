// One process of the run: a peer, and clients that use it as an application would. It is told what to do by the run,
// and writes down all that it asks and hears.
import { CoterieError, openPeer, type Peer } from 'coterie';
import { attend, say } from './attend.js';
import { ofMembers } from './clients/workload.js';
import type { ProcessOptions } from './process-contract.js';

const options = JSON.parse(process.argv[2] ?? '{}') as ProcessOptions;
const { name, replica, peers, urls, tls, secret, thread } = options;
const { dataDir, ...address } = replica!;

const peer: Peer = await openPeer({
  ...{ name, dataDir, thread, listen: { ...address, tls } },
  // A founder keeps its original list, however the membership changes.
  cluster: { id: 'chaos', secret, ...(peers === undefined ? { join: urls } : { peers }) },
});
say({ open: true });

async function tellWhoLeads(): Promise<void> {
  let leads = false;
  for await (const { role } of peer.statusChanges()) {
    if (leads !== (role === 'leader')) say({ leads: (leads = role === 'leader') });
  }
}

const clients = attend(options, peer, ofMembers);
// What waits for its turn just ends with the peer; whoever would ask again has to hear that there is no use.
void peer.closed.then(() => clients.stop());
void tellWhoLeads();
try {
  await peer.ready();
  say({ ready: true });
  clients.begin();
} catch (error) {
  // Told to close before there was a cluster.
  if (!(error instanceof CoterieError && error.code === 'ERR_CLOSED')) throw error;
}
