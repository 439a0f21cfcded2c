import { openPeer } from 'coterie';
import path from 'node:path';
import { unixStreams } from './unix-streams.js';

const [folder = '.', name = 'a'] = process.argv.slice(2);
const peer = await openPeer({
  name,
  dataDir: path.join(folder, name),
  listen: { streams: unixStreams(folder, name), tls: 'secret' },
  cluster: { id: 'unix', secret: process.env['CLUSTER_SECRET'], peers: { a: 'wss://a', b: 'wss://b', c: 'wss://c' } },
});
process.once('disconnect', () => void peer.close());
await peer.ready();
process.send?.('ready');
