// A replica of a service that is reconfigured without a restart. Every replica runs this program with its own NAME and
// PORT.
import { closeOnSignals, openPeer } from 'coterie';
import { once } from 'node:events';
import http from 'node:http';
import { settingsIn } from './settings.js';

const { NAME = 'a', PORT = '3001', PEERS = 'a=ws://127.0.0.1:3001/peers', DATA = `./data/${NAME}` } = process.env;
const peers = Object.fromEntries(PEERS.split(',').map((peer) => peer.split('=') as [string, string]));

const server = http.createServer();
const peer = await openPeer({
  name: NAME,
  dataDir: DATA,
  listen: { server, path: '/peers' },
  advertise: peers[NAME],
  cluster: { id: 'checkout', peers, secret: process.env['CLUSTER_SECRET'] },
});
server.listen(Number(PORT), '127.0.0.1');
await once(server, 'listening');
closeOnSignals([server, peer]);

const config = await settingsIn(peer).client({
  // A gray release selects instances by their id, so the id must survive a restart.
  instanceId: NAME,
  // With this file, a restarted replica serves its last release even while the cluster has no quorum.
  fallbackFile: `${DATA}.last-good.json`,
  // The first start has no such file, and waits for the other replicas.
  timeoutMs: 60_000,
});

// A listener runs after the whole release is in place, so the other items are already new.
config.on('provider', (provider) => {
  console.log(`${NAME} switches to ${provider} with a timeout of ${config.get('timeoutMs')} ms`);
});

server.on('request', (_req, res) => {
  // get() reads from memory, so call it on every request. The fallbacks apply until the first release.
  const settings = { provider: config.get('provider', 'none'), timeoutMs: config.get('timeoutMs', 1_000) };
  res.setHeader('content-type', 'application/json');
  res.end(JSON.stringify({ ...settings, version: config.release?.version, leader: peer.status().leader }));
});
console.log(`${NAME} is ready`);
