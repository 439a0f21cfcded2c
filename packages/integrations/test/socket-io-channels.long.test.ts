import fs from 'node:fs';
import path from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { Server } from 'socket.io';
import { expect, onTestFinished, test, vi } from 'vitest';
import { freePort } from '@coterie/examples/free-ports';
import { connect, openPeer } from 'coterie';
import * as adapters from 'coterie/socket.io';
import { importRelease } from '../../coterie/test/released/import-release.js';
import { CutNetwork } from '../../coterie/test/surface/cut-network.js';
import { temporaryFolder } from '../../coterie/test/thread/threaded.js';
import { loggingStore, startChannelServer, startClient, startServerWith } from './socket-servers.js';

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

test('a silent server departs and an idle one stays, although the system clock steps back', async () => {
  const { kv } = await loggingStore();
  const { io } = await startChannelServer(kv);
  await startClient(await startChannelServer(kv));
  const count = () => io.sockets.adapter.serverCount();
  await kv.publish('~socket.io/%2F/all', '1 crashed [2,{}]');
  await vi.waitFor(async () => expect(await count()).toBe(3), patient);
  const now = Date.now;
  const clock = vi.spyOn(Date, 'now').mockImplementation(() => now() - 3_600_000);
  onTestFinished(() => clock.mockRestore());
  await expect(io.timeout(50).fetchSockets()).rejects.toMatchObject({ code: 'ERR_TIMEOUT' });
  expect(await io.timeout(30_000).fetchSockets()).toHaveLength(1);
  expect(await count()).toBe(2);
}, 120_000);

test('servers of 0.9.0 and of this release see and answer each other, also after an idle time', async () => {
  const folder = temporaryFolder();
  const released = await importRelease('963696f', folder);
  const library = fileURLToPath(new URL('../../../node_modules/socket.io-adapter', import.meta.url));
  fs.symlinkSync(library, path.join(folder, 'node_modules/socket.io-adapter'), 'junction');
  const entry = pathToFileURL(path.join(folder, 'node_modules/coterie/dist/socket.io.js')).href;
  const { createChannelAdapter } = (await import(/* @vite-ignore */ entry)) as typeof adapters;
  const port = await freePort();
  const url = `ws://127.0.0.1:${port}`;
  const cluster = { id: 'chat', secret: 'the secret of the cluster' };
  const options = { name: 'a', listen: { port }, dataDir: temporaryFolder() };
  await using peer = await openPeer({ ...options, cluster: { ...cluster, peers: { a: url } } });
  await using client = await released.connect({ urls: [url], cluster });
  const startOld = () => startServerWith({ adapter: createChannelAdapter(client) });
  const servers = [await startOld(), await startChannelServer(peer), await startOld()];
  const clients = await Promise.all(servers.map((server) => startClient(server)));
  for (const [n, { io }] of servers.entries()) {
    io.on('ask', (ack: (value: number) => void) => ack(n));
    clients[n]!.socket.on('ask', (ack: (value: number) => void) => ack(n));
  }
  // Longer than either release waits for a heartbeat.
  await setTimeout(12_500);
  for (const [n, { io }] of servers.entries()) {
    io.socketsJoin(`room ${n}`);
    expect(await io.in(`room ${n}`).fetchSockets()).toHaveLength(3);
    expect(((await io.timeout(10_000).emitWithAck('ask')) as number[]).sort()).toEqual([0, 1, 2]);
    expect((await io.serverSideEmitWithAck('ask')).sort()).toEqual([0, 1, 2].filter((other) => other !== n));
    io.emit('news', Buffer.of(n));
    for (const { events } of clients)
      await vi.waitFor(() => expect(events.at(-1)).toEqual(['news', Buffer.of(n)]), patient);
  }
  for (const left of [2, 1]) {
    await servers.pop()!.io.close();
    for (const { io } of servers)
      await vi.waitFor(async () => expect(await io.sockets.adapter.serverCount()).toBe(left), { timeout: 4_000 });
  }
}, 120_000);

test('requests are right while servers start and close on other members', async () => {
  await using network = await CutNetwork.open(['a', 'b', 'c']);
  const [a, b, c] = network.peers;
  const { io } = await startChannelServer(a!);
  const bob = await startClient(await startChannelServer(b!));
  bob.socket.on('ask', (ack: (value: string) => void) => ack('bob'));
  await vi.waitFor(async () => expect(await io.fetchSockets()).toHaveLength(1), patient);
  const broadcasts: Promise<unknown>[] = [];
  const ask = async (server: Server) => {
    // A broadcast that crosses a farewell times out, so only the other request is awaited.
    broadcasts.push(
      server
        .timeout(5_000)
        .emitWithAck('ask')
        .catch(() => 'timed out'),
    );
    expect(await server.timeout(20_000).fetchSockets()).toMatchObject([{ id: bob.id }]);
  };
  let rounds = 0;
  const restart = async () => {
    for (; rounds < 100; rounds++) {
      const starting = new Server({ adapter: adapters.createChannelAdapter(rounds % 2 === 0 ? b! : c!) });
      // The others count a server from its first message on.
      starting.serverSideEmit('hello');
      await ask(starting).finally(async () => starting.sockets.adapter.close());
    }
  };
  const keepAsking = async () => {
    while (rounds < 100) await ask(io);
  };
  await Promise.all([restart(), restart(), keepAsking()]).finally(() => (rounds = Infinity));
  const answered = (await Promise.all(broadcasts)).filter((acks) => acks !== 'timed out');
  expect(new Set(answered.map(String))).toEqual(new Set(['bob']));
}, 120_000);
