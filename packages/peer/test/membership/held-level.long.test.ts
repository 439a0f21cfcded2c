import { newestFeatureLevel } from '@coterie/kv/commands';
import { MemoryNetwork } from '@coterie/raft';
import { existsSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import type { Peer } from '../../src/api/peer.js';
import { openPeer } from '../../src/index.js';

const peers = { a: 'memory://a', b: 'memory://b', c: 'memory://c' };
type Name = keyof typeof peers;

let directory: string;
let network: MemoryNetwork;
const running = new Map<Name, Peer>();

beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'coterie-held-'));
  network = new MemoryNetwork();
});
afterEach(async () => {
  await Promise.all([...running.values()].map((peer) => peer.close()));
  running.clear();
  rmSync(directory, { recursive: true });
});

/** Restarts a peer on its previous disk. */
async function start(name: Name, featureLevelMax?: number): Promise<Peer> {
  await running.get(name)?.close();
  const peer = await openPeer({
    name,
    dataDir: join(directory, name),
    transport: network.transport(),
    cluster: { id: 'held', peers },
    electionTimeoutMs: 400,
    featureLevelMax,
  });
  running.set(name, peer);
  return peer;
}

const levels = (): number[] => [...running.values()].map((peer) => peer.status().featureLevel);
const quota = { prefix: 'a', bytes: 1 << 20 };

test("the lowest featureLevelMax caps the cluster's level until it is lifted, and errors name its member", async () => {
  const [a, , c] = await Promise.all([start('a'), start('b'), start('c', 1)]);
  await Promise.all([...running.values()].map((peer) => peer.ready()));
  await a.put('k', 'v');
  // Much longer than an uncapped cluster takes to raise its level.
  await expect(a.quotas.set(quota, { timeoutMs: 3000 })).rejects.toMatchObject({
    code: 'ERR_FEATURE_LEVEL',
    level: 2,
    supported: 1,
    outcome: 'not-applied',
    message: expect.stringContaining("held by 'c'"),
  });
  // The member with the cap refuses at once, however long the timeout is.
  await expect(c.quotas.set(quota, { timeoutMs: 600_000 })).rejects.toMatchObject({
    code: 'ERR_FEATURE_LEVEL',
    level: 2,
    supported: 1,
    outcome: 'not-applied',
    message: expect.stringContaining('featureLevelMax of this peer holds it'),
  });
  // The cap applies whichever member leads.
  await c.transferLeadership({ to: 'c' });
  await expect(a.quotas.set(quota, { timeoutMs: 2000 })).rejects.toMatchObject({ code: 'ERR_FEATURE_LEVEL' });
  expect(levels()).toEqual([1, 1, 1]);

  await (await start('c')).ready();
  await a.quotas.set(quota, { timeoutMs: 30_000 });
  await vi.waitFor(() => expect(levels()).toEqual(levels().map(() => newestFeatureLevel)), { timeout: 20_000 });
});

test('add() with a TTL is refused below feature level 7, and keeps its call order in a new cluster', async () => {
  const [a, , c] = await Promise.all([start('a'), start('b'), start('c', 6)]);
  await vi.waitFor(() => expect(levels()).toEqual([6, 6, 6]), { timeout: 20_000 });
  const refused = { code: 'ERR_FEATURE_LEVEL', level: 7, supported: 6, outcome: 'not-applied' };
  const add = a.op.add('n', 1, { ttlMs: 60_000 });
  await expect(a.txn({ failure: [add] })).rejects.toMatchObject(refused);
  // Only the first one waits.
  await expect(a.add('n', 1, { ttlMs: 60_000, timeoutMs: 1000 })).rejects.toMatchObject(refused);
  await expect(c.add('n', 1, { ttlMs: 60_000 })).rejects.toMatchObject(refused);
  expect(await a.get('n')).toBeUndefined();

  await using fresh = await openPeer({ name: 'one', dataDir: ':memory:', cluster: { id: 'fresh', solo: true } });
  const sums = await Promise.all([fresh.add('n', 1, { ttlMs: 60_000 }), fresh.add('n', 1)]);
  expect(sums).toMatchObject([{ value: 1, remainingMs: 60_000 }, { value: 2 }]);
});

test('a member with featureLevelMax below the active level still restarts, rejoins and uses that level', async () => {
  await Promise.all([start('a'), start('b'), start('c')]);
  await running.get('a')!.quotas.set(quota, { timeoutMs: 30_000 });

  const again = await start('b', 1);
  await again.ready();
  await again.transferLeadership({ to: 'b' });
  await again.quotas.set({ ...quota, prefix: 'b' });

  await running.get('c')!.close();
  running.delete('c');
  rmSync(join(directory, 'c'), { recursive: true });
  const newcomer = await start('c', 1);
  await newcomer.ready();
  await newcomer.quotas.set({ ...quota, prefix: 'c' });
  expect((await newcomer.quotas.list()).map(({ prefix }) => prefix)).toEqual(['', 'a', 'b', 'c']);
});

test.each([0, -1, 1.5, NaN, newestFeatureLevel + 1, '1', null, true])(
  'openPeer refuses featureLevelMax: %o before it creates the directory',
  async (value) => {
    const dataDir = join(directory, 'x');
    const options = {
      name: 'x',
      dataDir,
      cluster: { id: 'held', solo: true as const },
      featureLevelMax: value as number,
    };
    const refused = { code: 'ERR_INVALID_ARGUMENT', argument: 'featureLevelMax' };
    await expect(openPeer(options)).rejects.toMatchObject(refused);
    expect(existsSync(dataDir)).toBe(false);
  },
);
