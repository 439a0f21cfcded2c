import { PassThrough } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { expect, test, vi } from 'vitest';
import { featureLevels, replicatedLimits } from '@coterie/kv/commands';
import { LeaseTable } from '../../src/apply/lease/lease-table.js';
import { execute } from '../../src/apply/txn/executor.js';
import { openStore } from '../../src/local/open-store.js';
import { restoreStore } from '../../src/local/restore-store.js';
import { temporaryDirectory } from '@coterie/test-support/temporary-paths';
import { PlainState } from '../txn/plain-state.js';

function grant(table: LeaseTable, ttlMs: number, own: boolean): number {
  const id = table.nextGeneration(undefined, 0);
  table.grant({ id, generation: id, ttlMs, own }, 0);
  return id;
}

const put = { kind: 'put', key: 'k', value: new Uint8Array(1), prev: false, ttlMs: 100 } as const;
const lease = { kind: 'grantLease', id: 0, ttlMs: 100 } as const;

test.each([
  [
    '100,000 TTL keys block TTL puts and grants',
    featureLevels.membership,
    { ownCount: replicatedLimits.leases },
    'refused',
    'refused',
  ],
  [
    '1,000,000 TTL keys block neither TTL puts nor grants',
    featureLevels.expiry,
    { ownCount: 1_000_000 },
    'put',
    'grantLease',
  ],
  [
    '1,500,000 TTL keys block TTL puts, but not grants',
    featureLevels.expiry,
    { ownCount: replicatedLimits.ttlKeys },
    'refused',
    'grantLease',
  ],
  [
    '256 MiB of TTL keys block TTL puts, but not grants',
    featureLevels.expiry,
    { ownCount: 500_000, keyBytes: replicatedLimits.ttlKeyBytes },
    'refused',
    'grantLease',
  ],
  [
    '100,000 granted leases block grants, but not TTL puts',
    featureLevels.expiry,
    { ownCount: 0, count: replicatedLimits.leases },
    'put',
    'refused',
  ],
])('%s, at feature level %i', (_, featureLevel, counts, ofPut, ofGrant) => {
  const state = Object.assign(new PlainState(), { featureLevel });
  for (const [name, value] of Object.entries({ count: counts.ownCount, ...counts })) {
    Object.defineProperty(state.leases, name, { value });
  }
  expect([put, lease].map((request) => execute(request, state).outcome.kind)).toEqual([ofPut, ofGrant]);
});

test('the expiry of a granted lease, or a retried expiry, does not wait for a backlog of expired TTL keys', () => {
  const table = new LeaseTable();
  const keys = Array.from({ length: 100 }, (_, at) => grant(table, 100 + at, true));
  const granted = grant(table, 500, false);
  const take = (nowMs: number) => table.takeDue(nowMs, 2, 1_000).map(({ id }) => id);
  expect(take(1_000)).toEqual([keys[0], granted]);
  table.end(granted);
  expect(take(1_500)).toEqual([keys[1], keys[2]]);
  expect(take(2_000)).toEqual([keys[0], keys[3]]);
});

const dir = temporaryDirectory();

test("2,500 TTL keys all expire, and a backup taken during a delete restores its revision's leases", async () => {
  await using store = await openStore({ dir: `${dir}/first` });
  // Long keys make the state larger than one piece of the backup.
  const keys = Array.from({ length: 2_500 }, (_, at) => `${at}`.padEnd(500, '.'));
  await Promise.all(keys.map((key) => store.put(key, 'v', { ttlMs: 600_000 })));
  const file = new PassThrough();
  const [bytes, { revision }] = await Promise.all([buffer(file), store.backup(file), store.delete(keys[2_499]!)]);

  const watch = store.watch({ all: true }, { only: 'delete' });
  await Promise.all(keys.map((key) => store.put(key, 'v', { ttlMs: 100 })));
  const expired: string[] = [];
  for await (const { events } of watch) {
    if (expired.push(...events.map(({ entry }) => entry.key)) === keys.length) break;
  }
  expect(expired.toSorted()).toEqual(keys.toSorted());
  await vi.waitFor(async () => expect(await store.leases()).toEqual([]), { timeout: 20_000 });

  await restoreStore(new PassThrough().end(bytes), { dir: `${dir}/second` });
  await using restored = await openStore({ dir: `${dir}/second` });
  const count = revision === keys.length + 1 ? keys.length : keys.length - 1;
  expect(await restored.leases()).toHaveLength(count);
  expect(await restored.ttl(keys[7]!)).toBeGreaterThan(500_000);
  await (await restored.attachLease((await restored.get(keys[7]!))!.lease!)).revoke();
  expect(await restored.ttl(keys[7]!)).toBeUndefined();
});
