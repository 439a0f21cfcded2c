// One member of the console demo: a peer, its console, and a sample application.
import { createServer } from 'node:http';
import { openPeer } from 'coterie';
import { createConsole } from 'coterie/console';
import type { MemberOptions, MemberReport } from './contract.js';
import { runSamples, seed } from './samples.js';

const { name, zone, dataDir, peers, consolePort, cipherKey } = JSON.parse(process.argv[2]!) as MemberOptions;
process.on('disconnect', () => process.exit(0));

const listen = { host: '127.0.0.1', port: Number(new URL(peers[name]!).port) };
const peer = await openPeer({ name, zone, dataDir, listen, cluster: { id: 'demo', peers } });
const cipher = { keyId: 'demo', keys: { demo: Buffer.from(cipherKey, 'hex') } };
createServer(createConsole(peer, { open: true, config: { cipher } })).listen(consolePort, '127.0.0.1');
// The console can remove this member.
void peer.closed.then(() => process.exit(0));

await peer.ready();
await seed(peer, cipher);
await runSamples(peer, zone, cipher);

let last: boolean | undefined;
for await (const { role } of peer.statusChanges()) {
  const report: MemberReport = { leads: role === 'leader' };
  if (report.leads !== last) process.send?.(report);
  last = report.leads;
}
