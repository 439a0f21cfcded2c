import { expect, test, vi } from 'vitest';
import { freePort } from '@coterie/examples/free-ports';
import { connect, openPeer } from 'coterie';
import { CutNetwork } from '../../coterie/test/surface/cut-network.js';
import { temporaryFolder } from '../../coterie/test/thread/threaded.js';
import { startChannelServer, startClient } from './socket-servers.js';

const patient = { timeout: 30_000 };

test('a partitioned server serves its own clients, and is found again', async () => {
  await using network = await CutNetwork.open(['a', 'b', 'c']);
  const servers = await Promise.all(network.peers.map((peer) => startChannelServer(peer)));
  const clients = await Promise.all(servers.map((server) => startClient(server)));
  const counts = () => Promise.all(servers.map(({ io }) => io.sockets.adapter.serverCount()));
  expect(await counts()).toEqual([3, 3, 3]);

  network.cutOff(network.peers[0]!);
  servers[0]!.io.emit('minority');
  servers[1]!.io.emit('majority');
  await vi.waitFor(async () => expect(await counts()).toEqual([1, 2, 2]), patient);
  expect(await servers[1]!.io.fetchSockets()).toHaveLength(2);
  expect(clients.map((client) => client.names())).toEqual([['minority'], ['majority'], ['majority']]);

  network.heal();
  await vi.waitFor(async () => expect(await counts()).toEqual([3, 3, 3]), patient);
  expect(await servers[0]!.io.fetchSockets()).toHaveLength(3);
}, 120_000);

test('a named client needs write on ~socket.io/, and recovers once it is granted', async () => {
  const port = await freePort();
  const url = `ws://127.0.0.1:${port}`;
  const secret = 'the secret of the account';
  const dataDir = temporaryFolder();
  const open = (roles: Record<string, 'write'>) =>
    openPeer({
      name: 'a',
      listen: { port },
      cluster: { id: 'chat', secret: 'the secret of the cluster', peers: { a: url } },
      clients: { web: { secret, roles } },
      dataDir,
    });
  const error = vi.fn();
  const logger = { error, warn: vi.fn(), info: vi.fn(), debug: vi.fn() };
  await using before = await open({ 'other/': 'write' });
  await using client = await connect({ urls: [url], cluster: { id: 'chat', secret }, name: 'web', logger });
  const remote = await startChannelServer(client);
  const ann = await startClient(remote);
  expect(JSON.stringify(error.mock.calls)).toMatch(/~socket\.io.*does not receive/);

  await before.close();
  await using after = await open({ '~socket.io/': 'write' });
  const { io } = await startChannelServer(after);
  const bob = await startClient(await startChannelServer(after));
  await vi.waitFor(async () => expect(await io.fetchSockets()).toHaveLength(2), patient);
  io.emit('from the member');
  await vi.waitFor(() => expect(ann.names()).toEqual(['from the member']), patient);
  remote.io.emit('from the client');
  await vi.waitFor(() => expect(bob.names()).toEqual(['from the member', 'from the client']), patient);
}, 120_000);
