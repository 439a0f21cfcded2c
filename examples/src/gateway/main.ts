// An HTTP gateway. It is a member of the cluster, so it knows of every instance without asking anybody.
//
// - It streams bodies and WebSockets, and answers other upgrades, such as `h2c`, over HTTP.
// - It retries GET, HEAD and OPTIONS without a body if an instance fails or is silent for 10 s, and other requests only
//   until an instance accepts the connection.
// - It forwards or creates `traceparent`, sets `x-forwarded-for`, `-host` and `-proto`, and strips hop-by-hop headers.
// - It returns 404 (no route), 503 (no instance), 502 (instance failed) or 504 (no response), also for WebSockets.
// - On SIGTERM, active requests get `GRACE_MS` to finish.
import { createRegistry, openPeer } from 'coterie';
import { once } from 'node:events';
import { createGateway } from './gateway.js';
import { readRoutes } from './routes.js';

const { NAME = 'gateway', PORT = '8080', PEERS = 'gateway=ws://127.0.0.1:3001' } = process.env;
const { DATA = `./data/${NAME}`, ROUTES = '/=shop', GRACE_MS = '10000' } = process.env;
const peers = Object.fromEntries(PEERS.split(',').map((peer) => peer.split('=') as [string, string]));

const routes = readRoutes(ROUTES);
const { hostname: host, port } = new URL(peers[NAME]!);
const peer = await openPeer({
  name: NAME,
  dataDir: DATA,
  listen: { host, port: Number(port) },
  cluster: { id: 'shop', peers },
});
const gateway = createGateway(createRegistry(peer), routes);
gateway.server.listen(Number(PORT));
await once(gateway.server, 'listening');
console.log(`${NAME} listens on ${PORT}`);

process.once('SIGTERM', () => void gateway.close(Number(GRACE_MS)).then(() => peer.close()));
