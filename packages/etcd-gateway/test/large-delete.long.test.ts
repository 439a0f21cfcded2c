import type { Peer } from '@coterie/peer';
import { expect, test, vi } from 'vitest';
import { serve } from './gateway.js';

vi.setConfig({ testTimeout: 120_000 });

const range = { key: 'k/', range_end: 'k0' };
const refusal = { code: 3, details: expect.stringMatching(/coterie del.*splitDeletes.*--split-deletes/) as unknown };

/** Writes 10,100 keys in the range, and one after it. @returns the revision */
async function fill(peer: Peer): Promise<number> {
  for (let at = 0; at < 101; at++)
    await peer.txn({ success: Array.from({ length: 100 }, (_, i) => peer.op.put(`k/${at}/${i}`, 'v')) });
  return (await peer.put('k0', 'kept')).revision;
}

test('a large delete is refused with its remedies', async () => {
  const { client, peer } = await serve();
  const revision = await fill(peer);
  await expect(client.call('KV/DeleteRange', range)).rejects.toMatchObject(refusal);
  expect(await peer.range({ all: true }, { countOnly: true })).toMatchObject({ count: 10_101, revision });
});

test('splitDeletes splits a large delete, but not with prev_kv or in a transaction', async () => {
  const { client, peer } = await serve({ splitDeletes: true });
  const revision = await fill(peer);
  await expect(client.call('KV/DeleteRange', { ...range, prev_kv: true })).rejects.toMatchObject(refusal);
  await expect(client.call('KV/Txn', { success: [{ request_delete_range: range }] })).rejects.toMatchObject(refusal);
  expect(await client.call('KV/DeleteRange', range)).toMatchObject({
    deleted: 10_100,
    header: { revision: revision + 11 },
  });
  expect((await peer.range({ all: true })).entries).toMatchObject([{ key: 'k0' }]);
});

test('a delete whose previous values are too large names that limit', async () => {
  const { client, peer } = await serve();
  for (let at = 0; at < 18; at++) await peer.put(`k/${at}`, 'v'.repeat(1_000_000));
  await expect(client.call('KV/DeleteRange', { ...range, prev_kv: true })).rejects.toMatchObject({
    details: expect.stringMatching(/16777216.*omit prev_kv$/) as unknown,
  });
});
