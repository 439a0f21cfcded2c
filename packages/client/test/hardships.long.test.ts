import { freePort } from '@coterie/examples/free-ports';
import { openPeer, type Peer } from '@coterie/peer';
import { createServer, type Server, type Socket } from 'node:net';
import { afterEach, describe, expect, it } from 'vitest';
import { connect, type Client } from '../src/index.js';

const cluster = 'hardships';
const closing: { close(): unknown }[] = [];

afterEach(async () => {
  for (const each of closing.splice(0).reverse()) await each.close();
});

async function member(port: number): Promise<Peer> {
  const peers = { a: `ws://127.0.0.1:${port}` };
  const peer = await openPeer({ name: 'a', dataDir: ':memory:', listen: { port }, cluster: { id: cluster, peers } });
  await peer.ready();
  closing.push(peer);
  return peer;
}

async function client(...ports: readonly number[]): Promise<Client> {
  const urls = ports.map((port) => `ws://127.0.0.1:${port}`);
  const opened = await connect({ urls, cluster: { id: cluster } });
  closing.push(opened);
  return opened;
}

/** Takes connections and never answers. */
async function silentServer(): Promise<number> {
  const sockets = new Set<Socket>();
  const server: Server = createServer((socket) => sockets.add(socket));
  const port = await freePort();
  await new Promise<void>((resolve) => server.listen(port, '127.0.0.1', resolve));
  closing.push({
    close: () => {
      for (const socket of sockets) socket.destroy();
      server.close();
    },
  });
  return port;
}

describe('a remote client', () => {
  it('finds the only live member among dead and unresponsive addresses', async () => {
    const port = await freePort();
    await member(port);
    for (let i = 0; i < 4; i++) {
      const remote = await client(await freePort(), await silentServer(), await silentServer(), port);
      expect((await remote.put('k', 'v')).ok).toBe(true);
    }
  }, 30_000);

  it("resumes thousands of watches after their member restarts, and delivers each one's next change", async () => {
    const port = await freePort();
    const before = await member(port);
    const remote = await client(port);
    const watches = Array.from({ length: 3_000 }, (_, i) => remote.watch(`k/${i % 3}`));
    await Promise.all(watches.map((watch) => watch.ready));
    const seen = watches.map(async (watch) => {
      for await (const { events } of watch) return events.map((event) => event.entry.key);
      return [];
    });
    await before.close();
    // Its state was in memory, so the revisions begin anew: what counts is that every watch is heard again.
    await member(port);
    for (let round = 0; round < 3; round++) for (const key of ['k/0', 'k/1', 'k/2']) await remote.put(key, 'v');
    const keys = await Promise.all(seen);
    expect(keys.every((each, i) => each.length === 1 && each[0] === `k/${i % 3}`)).toBe(true);
  }, 60_000);

  it('does not busy-wait during an outage, and its calls time out', async () => {
    const port = await freePort();
    const peer = await member(port);
    const remote = await client(port);
    const watch = remote.watch({ all: true });
    await watch.ready;
    await peer.close();
    const refused = remote.put('k', 'v', { timeoutMs: 2_000 });
    const read = remote.get('other', { timeoutMs: 2_000 });
    const readBehindPut = remote.get('k', { timeoutMs: 1_000 });
    const { user, system } = process.cpuUsage();
    await Promise.all([
      expect(read).rejects.toMatchObject({ code: 'ERR_NO_LEADER' }),
      expect(readBehindPut).rejects.toMatchObject({ code: 'ERR_TIMEOUT', retryable: true }),
      expect(refused).rejects.toMatchObject({ outcome: 'not-applied' }),
    ]);
    const spent = process.cpuUsage({ user, system });
    // A loop that spins takes all of two seconds.
    expect(spent.user + spent.system).toBeLessThan(1_000_000);
  }, 30_000);
});
