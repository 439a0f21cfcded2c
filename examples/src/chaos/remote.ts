// One process of the run that has no replica, and uses the store through the members.
import { connect, CoterieError, type Client } from 'coterie';
import { attend, say } from './attend.js';
import { ofRemote } from './clients/workload.js';
import type { ProcessOptions } from './process-contract.js';

const options = JSON.parse(process.argv[2] ?? '{}') as ProcessOptions;

/** Goes on while no member answers. @returns undefined: the run has ended */
async function enter({ urls, tls, secret }: ProcessOptions): Promise<Client | undefined> {
  while (process.connected) {
    try {
      // Without certificates in the network of the run, its members speak ws: as well.
      const cluster = { id: 'chaos', secret, insecure: tls === undefined };
      return await connect({ urls, cluster, tls });
    } catch (error) {
      if (!(error instanceof CoterieError && error.retryable)) throw error;
    }
  }
  return undefined;
}

const client = await enter(options);
if (client !== undefined) {
  const clients = attend(options, client, ofRemote);
  client.onClose(() => clients.stop());
  say({ ready: true });
  clients.begin();
}
