// A replica of a service with an embedded member. Every pod runs it with the same configuration.
import { closeOnSignals, createHttpHandler, openPeer } from 'coterie';
import http from 'node:http';

const { env } = process;
const peer = await openPeer({
  name: env['POD_NAME'],
  dataDir: env['DATA_DIR'] ?? '',
  zone: env['ZONE'] || undefined,
  listen: {
    host: env['POD_IP'],
    port: Number(env['PEER_PORT']),
    tls: {
      certFile: `${env['TLS_DIR']}/tls.crt`,
      keyFile: `${env['TLS_DIR']}/tls.key`,
      caFile: `${env['TLS_DIR']}/ca.crt`,
    },
  },
  cluster: {
    id: 'shop',
    secret: env['CLUSTER_SECRET'],
    dns: `${env['SERVICE_HOST']}:${env['PEER_PORT']}`,
    dnsServers: env['DNS_SERVERS']?.split(','),
    expect: 3,
  },
  logger: console,
  autopilot: { deadAfterMs: Number(env['DEAD_AFTER_MS']) },
});

// The server starts before the cluster has formed, so that the liveness probe passes while this pod waits for others.
const probes = createHttpHandler(peer);
const server = http.createServer((request, response) =>
  probes(request, response, () => response.end(`${peer.name} is ${peer.status().role}\n`)),
);
server.listen(Number(env['HTTP_PORT']), env['POD_IP']);

// Closing the peer passes its vote to a learner, and its leadership to another voter.
closeOnSignals([server, peer]);
