// An application with a member. `node application.mjs OPTIONS`, where OPTIONS is JSON with these additions:
// `shared`, `path` (listens on its own HTTP server) and `discoveryUrl`. It answers each message with its state.
import { connect, openPeer, openSharedPeer } from 'coterie';
import { once } from 'node:events';
import http from 'node:http';

const { shared, path, discoveryUrl, ...options } = JSON.parse(process.argv[2] ?? '');
if (path !== undefined) {
  const server = http.createServer().listen(options.listen.port, '127.0.0.1');
  await once(server, 'listening');
  options.listen = { server, path };
}
if (discoveryUrl !== undefined)
  options.cluster.discovery = { token: 't', kv: () => connect({ urls: [discoveryUrl], cluster: { id: 'discovery' } }) };
const kv = await (shared === true ? openSharedPeer : openPeer)({ ...options, logger: false });
await kv.ready();
process.on('message', async () => {
  const { featureLevel, members } = await kv.status();
  const value = (await kv.get('k', { timeoutMs: 60_000 }))?.value;
  const records = members.map(({ name, url, voter, zone }) => ({ name, url, voter, zone }));
  process.send?.({ featureLevel, members: records, value });
});
process.send?.('ready');
