import { expect, test, vi } from 'vitest';
import { openStore } from 'coterie/mvcc';
import { CutNetwork } from '../../coterie/test/surface/cut-network.js';
import { startClient, startServer } from './socket-servers.js';

const patient = { timeout: 30_000 };

test('a partitioned server is not waited for, serves its own clients, and returns', async () => {
  await using network = await CutNetwork.open(['a', 'b', 'c']);
  const leader = network.peers.find((peer) => peer.status().role === 'leader')!;
  const others = network.peers.filter((peer) => peer !== leader);
  const start = (peer: typeof leader) => startServer(peer, {}, { ttlMs: 2_000 });
  const [cut, a, b] = [await start(leader), await start(others[0]!), await start(others[1]!)];
  const [lonely, ann, bob] = [await startClient(cut), await startClient(a), await startClient(b)];
  for (const { socket } of [lonely, ann, bob]) socket.on('ask', (ack: (value: number) => void) => ack(1));

  network.cutOff(leader);
  const [sockets, acks] = await Promise.all([a.io.fetchSockets(), a.io.timeout(20_000).emitWithAck('ask')]);
  expect([sockets.map(({ id }) => id), acks]).toEqual([
    [ann.id, bob.id],
    [1, 1],
  ]);
  cut.io.emit('local only');
  await expect(cut.adapter.flush()).rejects.toMatchObject({ code: expect.stringMatching(/TIMEOUT|NO_LEADER/) });
  expect(lonely.names()).toEqual(['local only']);

  network.heal();
  await vi.waitFor(async () => expect(await a.io.fetchSockets()).toHaveLength(3), patient);
  cut.io.emit('back');
  await vi.waitFor(() => expect(bob.names().at(-1)).toBe('back'), patient);
}, 120_000);

test('a broadcast above the limit reaches local clients, is logged, and fails flush', async () => {
  await using store = await openStore({ dir: ':memory:' });
  const server = await startServer(store);
  const ann = await startClient(server);
  server.io.emit('huge', 'x'.repeat(65 * 2 ** 20));
  await expect(server.adapter.flush()).rejects.toMatchObject({ code: 'ERR_OVERLOADED' });
  expect(server.errors).toEqual([expect.stringContaining('only the clients of this server')]);
  await vi.waitFor(() => expect(ann.names()).toEqual(['huge']), patient);
});
