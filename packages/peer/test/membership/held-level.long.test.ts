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
const restart = { ttlMs: 60_000, restartTtl: true };

test("the lowest featureLevelMax caps the cluster's level until it is lifted", async () => {
  const [a, , c] = await Promise.all([start('a'), start('b'), start('c', 9)]);
  await Promise.all([...running.values()].map((peer) => peer.ready()));
  const refused = { code: 'ERR_FEATURE_LEVEL', level: 10, supported: 9, outcome: 'not-applied' };
  await expect(a.txn({ failure: [a.op.add('n', 1, restart)] })).rejects.toMatchObject(refused);
  // Only the first one waits.
  await expect(a.add('n', 1, { ...restart, timeoutMs: 1000 })).rejects.toMatchObject(refused);
  // The cap applies whichever member leads.
  await c.transferLeadership({ to: 'c' });
  await expect(c.add('n', 1, restart)).rejects.toMatchObject(refused);
  expect([levels(), await a.get('n')]).toEqual([[9, 9, 9], undefined]);

  await (await start('c')).ready();
  await vi.waitFor(() => expect(levels()).toEqual(levels().map(() => newestFeatureLevel)), { timeout: 20_000 });
  await a.add('n', 1, restart);
});

test('in a new cluster, a write that needs the newest level keeps its call order', async () => {
  const [a] = await Promise.all([start('a'), start('b'), start('c')]);
  const sums = await Promise.all([a.add('n', 1, restart), a.add('n', 1)]);
  expect(sums).toMatchObject([{ value: 1, remainingMs: 60_000 }, { value: 2 }]);
});

test('a member with featureLevelMax below the active level still restarts, rejoins and uses that level', async () => {
  await Promise.all([start('a'), start('b'), start('c')]);
  await running.get('a')!.add('n', 1, restart);

  const again = await start('b', 9);
  await again.ready();
  await again.transferLeadership({ to: 'b' });
  await again.add('n', 1, restart);

  await running.get('c')!.close();
  running.delete('c');
  rmSync(join(directory, 'c'), { recursive: true });
  const newcomer = await start('c', 9);
  await newcomer.ready();
  expect(await newcomer.add('n', 1, restart)).toMatchObject({ value: 3 });
});

test.each([0, -1, 1, 8, 9.5, NaN, newestFeatureLevel + 1, '1', null, true])(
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
