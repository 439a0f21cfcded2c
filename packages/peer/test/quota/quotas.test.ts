import { newestFeatureLevel } from '@coterie/kv/commands';
import { afterEach, expect, test } from 'vitest';
import type { Peer } from '../../src/api/peer.js';
import { openPeer } from '../../src/open-peer.js';

const refusals = 50;

const open: Peer[] = [];
afterEach(async () => {
  await Promise.all(open.splice(0).map((peer) => peer.close()));
});

async function solo(): Promise<Peer> {
  const peer = await openPeer({
    name: 'a',
    dataDir: ':memory:',
    cluster: { id: 'quotas', solo: true },
    electionTimeoutMs: 100,
  });
  open.push(peer);
  await peer.ready();
  return peer;
}

test('a quota is listed, refuses writes before they reach the log, and admits them again after a delete', async () => {
  const peer = await solo();
  await peer.put('a', '12345');
  await peer.quotas.set({ bytes: 70 });
  await peer.quotas.set({ prefix: 'é/', bytes: 100 });
  expect(await peer.quotas.list()).toEqual([
    { prefix: '', bytes: 70, used: 70, counting: false },
    { prefix: 'é/', bytes: 100, used: 0, counting: false },
  ]);
  const { appliedIndex, revision } = await status(peer);
  const refused = { code: 'ERR_NO_SPACE', outcome: 'not-applied', retryable: true, limit: 70 };
  for (let i = 0; i < refusals; i++) await expect(peer.put('b', '')).rejects.toMatchObject(refused);
  const after = await status(peer);
  expect(after).toMatchObject({ revision, featureLevel: newestFeatureLevel });
  // None of them became an entry; the peer's own upkeep may have made one or two.
  expect(after.appliedIndex - appliedIndex).toBeLessThan(refusals / 2);
  // After a pending write that may free space, only apply can decide whether the quota is exceeded.
  const both = await Promise.allSettled([peer.put('a', '54321'), peer.put('b', '')]);
  expect(both).toMatchObject([{ status: 'fulfilled' }, { status: 'rejected', reason: refused }]);
  const freed = await Promise.allSettled([peer.delete('a'), peer.put('b', '')]);
  expect(freed.map((each) => each.status)).toEqual(['fulfilled', 'fulfilled']);
  await peer.quotas.remove({});
  await expect(peer.put('é/x', '1'.repeat(50))).rejects.toMatchObject({ ...refused, limit: 100 });
  await peer.quotas.remove({ prefix: 'é/' });
  await peer.put('é/x', '1'.repeat(50));
  expect((await status(peer)).quotas).toMatchObject([{ prefix: '', bytes: 2 ** 31 }]);
});

test('a new quota counts the existing keys in the background', async () => {
  const peer = await solo();
  await Promise.all(Array.from({ length: 2_100 }, (_, at) => peer.put(`k${at}`, 'v')));
  await peer.quotas.set({ prefix: 'k', bytes: 1 });
  while ((await peer.quotas.list())[1]?.counting === true) await new Promise((resolve) => setTimeout(resolve, 20));
  const { used } = (await peer.quotas.list())[1]!;
  const { entries } = await peer.range({ prefix: 'k' });
  expect(used).toBe(entries.reduce((sum, { key }) => sum + key.length + 1 + 64, 0));
  await expect(peer.put('k', '')).rejects.toMatchObject({ code: 'ERR_NO_SPACE' });
});

test.each([
  ['bytes', { bytes: -1 }],
  ['bytes', { bytes: 1.5 }],
  ['bytes', {}],
  ['quota.prefx', { prefx: 'a', bytes: 5 }],
  ['quota', null],
  ['prefix', { prefix: 7, bytes: 5 }],
])('quotas.set refuses an invalid %s in %j', async (argument, quota) => {
  const peer = await solo();
  await expect(peer.quotas.set(quota as never)).rejects.toMatchObject({ code: 'ERR_INVALID_ARGUMENT', argument });
});

/** What has been applied by now. */
async function status(peer: Peer) {
  await peer.get('none');
  await peer.members.list();
  return peer.status();
}
