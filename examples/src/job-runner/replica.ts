// A replica of a service with a scheduled job. All replicas are this program, with another NAME and PORT; whoever of
// them is up takes part, and each time that is due one of them runs the job.
import { closeOnSignals, cmp, CoterieError, createCron, op, openPeer, type CronRun, type JobOptions } from 'coterie';
import { once } from 'node:events';
import http from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';

const { NAME = 'a', PORT = '3001', PEERS = 'a=ws://127.0.0.1:3001/peers' } = process.env;
const { DATA = `./data/${NAME}`, SCHEDULE = '*/10 * * * * *' } = process.env;
const peers = Object.fromEntries(PEERS.split(',').map((peer) => peer.split('=') as [string, string]));

const server = http.createServer();
const peer = await openPeer({
  name: NAME,
  dataDir: DATA,
  listen: { server, path: '/peers' },
  advertise: peers[NAME],
  cluster: { id: 'jobs', peers, secret: process.env['CLUSTER_SECRET'] },
});

/** What the job does. It ends early when it is told to stop. */
async function sumUp({ signal }: CronRun): Promise<number> {
  await sleep(200, undefined, { signal });
  return 10;
}

async function bill(run: CronRun): Promise<void> {
  console.log(`${NAME} begins ${run.id}`);
  const amount = await sumUp(run);
  // The invoice and the balance change together or not at all, and only while this run counts (`run.kv`): a process
  // that was taken for dead cannot write behind the back of the one that does its work. Who tries the run again after a
  // process has died between this and the end of the run finds the invoice, and leaves everything as it is.
  const invoice = `invoices/${run.id}`;
  const { succeeded } = await run.kv.txn({
    compare: [cmp.version(invoice, '==', 0)],
    success: [op.put(invoice, NAME), op.add('balance', amount)],
  });
  console.log(`${NAME} ${succeeded ? 'billed' : 'found'} ${run.id}`);
}

// The latest invoices, with the replica that wrote each, and the balance at the same moment.
server.on('request', (_req, res) => {
  const answer = async (): Promise<string> => {
    const { entries, revision } = await peer.range({ prefix: 'invoices/' }, { reverse: true, limit: 100 });
    const balance = await peer.get('balance', { revision });
    const lines = entries.map(({ key, value }) => `${key.slice('invoices/'.length)} by ${value}\n`);
    return `balance ${balance?.value ?? 0}\n${lines.join('')}`;
  };
  answer().then(
    (text) => res.end(text),
    (error: unknown) => res.writeHead(503).end(`${String(error)}\n`),
  );
});
server.listen(Number(PORT), '127.0.0.1');
await once(server, 'listening');
// The last requests still use the peer. Closing it then aborts a run in progress, which another replica takes over.
closeOnSignals([server, peer]);

const options: JobOptions = {
  tz: 'UTC',
  // A run whose process dies is run again, with the same id: right for whatever can find out that it was done, as
  // `bill` can. 'before' is for what must rather be left out than happen twice, such as a message to a customer.
  claim: 'after',
  // What was due while nobody could run it (the cluster chose a leader, a run had to be done again) is run later.
  misfire: { catchUp: 100 },
};
try {
  await peer.ready();
  await createCron(peer, { ttlMs: 3_000, logger: console }).schedule('billing', SCHEDULE, bill, options);
  console.log(`${NAME} takes part`);
} catch (error) {
  // Told to stop before there was a cluster.
  if (!(error instanceof CoterieError && error.code === 'ERR_CLOSED')) throw error;
}
