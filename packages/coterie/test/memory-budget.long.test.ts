import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { DataDir } from '@coterie/mvcc/parts';
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest';
import { openPeer, openSharedPeer, type Kv, type Peer } from '../src/index.js';
import { openStore } from '../src/mvcc.js';
import { RaftCore } from '../src/raft.js';

const MiB = 2 ** 20;
let dataDir: string;
beforeEach(() => void (dataDir = fs.mkdtempSync(path.join(os.tmpdir(), 'coterie-budget-'))));
afterEach(() => {
  vi.restoreAllMocks();
  fs.rmSync(dataDir, { recursive: true, force: true });
});

const solo = { name: 'a', dataDir: ':memory:', cluster: { id: 'budget', solo: true } } as const;
const peers = {
  peer: (more: object) => openPeer({ ...solo, dataDir, ...more }),
  'peer in memory': (more: object) => openPeer({ ...solo, ...more }),
  'peer in a thread': (more: object) => openPeer({ ...solo, dataDir, thread: true, ...more }),
  'shared peer': (more: object) => openSharedPeer({ ...solo, dataDir, ...more }),
};
const openers = { ...peers, store: (more: object) => openStore({ dir: dataDir, ...more }) };
const inContainer = (bytes: number) => vi.spyOn(process, 'constrainedMemory').mockReturnValue(bytes);

async function gauges(peer: Pick<Peer, 'metrics'>, name: string): Promise<Record<string, unknown>> {
  const { samples } = (await peer.metrics()).metrics[`coterie_${name}`]!;
  return Object.fromEntries(samples.map((each) => [each.labels['part'] ?? 'all', Reflect.get(each, 'value')]));
}

async function write(kv: Kv, megabytes: number): Promise<void> {
  for (let n = 0; n < 5 * megabytes; n++) await kv.put(`key/${n}`, 'v'.repeat(200_000));
}

describe.each(Object.entries(openers))('a %s', (_, open) => {
  test('refuses a wrong budget before it writes anything', async () => {
    for (const memoryBytes of [64, 64 * MiB - 1, NaN, Infinity, '512MiB', null])
      await expect(open({ memoryBytes })).rejects.toMatchObject({
        code: 'ERR_INVALID_ARGUMENT',
        argument: 'memoryBytes',
      });
    expect(fs.readdirSync(dataDir)).toEqual([]);
  });

  test('warns before keys with a TTL outgrow the container', async () => {
    inContainer(64 * MiB);
    const logger = { debug() {}, info() {}, warn: vi.fn(), error() {} };
    await using kv: Kv & AsyncDisposable = await open({ logger });
    // A counter waits for the feature level.
    await kv.add('visits', 1);
    await Promise.all(Array.from({ length: 600 }, (__, n) => kv.put(`${n}`.padEnd(4_000), '', { ttlMs: 600_000 })));
    const warning = [{ error: 'they need 3 MiB of 64' }, 'keys with a TTL may soon exhaust the memory'];
    await expect.poll(() => logger.warn.mock.calls, { timeout: 30_000 }).toContainEqual(warning);
  });
});

test.each(Object.entries(peers))('a %s sizes its parts by the budget, and reports their use', async (kind, open) => {
  await using peer = await open({ memoryBytes: 64 * MiB });
  const { revision } = await peer.put('key/0', '', { ttlMs: 600_000 });
  await peer.put('session', '', { ttlMs: 600_000 });
  await write(peer, 30);
  await peer.get('key/0', { revision });
  const used = await gauges(peer, 'memory_used_bytes');
  expect(Object.keys(used).join()).toBe('cache,memtables,ranges,history,prefetch,leveldb,unapplied,ttl_keys');
  expect(used['cache']).toBeGreaterThan(7 * MiB);
  expect(used['cache']).toBeLessThan(10 * MiB);
  expect(used['memtables']).toBeLessThan(17 * MiB);
  expect(used['leveldb']).toBeLessThan(14 * MiB);
  expect([used['history'], used['ttl_keys'], kind === 'peer in memory' || used['leveldb']]).not.toContain(0);
  expect(await gauges(peer, 'memory_budget_bytes')).toEqual({ all: 64 * MiB });
});

/** Deletes keys whose names take 10 MB in the history's indexes. @returns the revision that still has them */
async function deleteLongKeys(kv: Kv): Promise<number> {
  const keys = Array.from({ length: 2_500 }, (_, n) => `gone/${n}`.padEnd(4_000));
  await Promise.all(keys.map((key) => kv.put(key, '')));
  const { revision } = await kv.put('mark', '');
  await Promise.all(keys.map((key) => kv.delete(key)));
  // Only history files count against the limit, so checkpoints must follow.
  await write(kv, 25);
  return revision;
}

describe.each([
  ['may exceed their share of the default budget', undefined],
  ['stay within an explicit budget', 64 * MiB],
])('in a small container, the indexes for earlier revisions %s', (_, memoryBytes) => {
  test.each(Object.entries(openers))('of a %s', async (__, open) => {
    inContainer(512 * MiB);
    const opened = vi.spyOn(DataDir.prototype, 'openStore');
    await using kv = await open({ memoryBytes });
    await kv.range({ prefix: 'gone/' }, { revision: await deleteLongKeys(kv), limit: 10 });
    // A store has no metrics.
    const used =
      'metrics' in kv
        ? (await gauges(kv, 'memory_used_bytes'))['history']
        : (await opened.mock.results[0]!.value).memoryUse().history;
    if (memoryBytes === undefined) expect(used).toBeGreaterThan(10_000_000);
    else expect(used).toBeLessThan(10_000_000);
  });
});

// Only a follower whose apply lags reaches this limit. The core's own tests cover what happens then.
test('a peer derives its limit on unapplied entries from the memory budget', async () => {
  const ready = vi.spyOn(RaftCore.prototype, 'ready');
  await using peer = await peers['peer in memory']({ memoryBytes: 64 * MiB });
  await peer.ready();
  expect(ready.mock.contexts[0]).toHaveProperty('state.config.maxUnappliedBytes', 24 * MiB);
});

test('a store with a small memory budget writes a checkpoint early', async () => {
  await using kv = await openers.store({ memoryBytes: 64 * MiB });
  await write(kv, 30);
  expect(fs.readdirSync(dataDir, { recursive: true }).join()).toContain('.ldb');
});

test.each([0, undefined, 2 ** 64, 768 * MiB])('the default follows a container limit of %s', async (limit) => {
  inContainer(limit!);
  await using peer = await peers['peer in memory']({});
  const expected = limit === 768 * MiB ? 96 * MiB : Math.min(512 * MiB, Math.floor(os.totalmem() / 8));
  expect(await gauges(peer, 'memory_budget_bytes')).toEqual({ all: expected });
});
