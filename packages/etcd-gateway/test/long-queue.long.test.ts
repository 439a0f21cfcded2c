import { expect, it } from 'vitest';
import { serve } from './gateway.js';

const lock = 'v3lockpb.Lock/Lock';

it('refuses a queue with too many keys, deletes its own key, and serves other names', async () => {
  const { client, peer } = await serve();
  await client.call('Lease/LeaseGrant', { ID: 1, TTL: 600 });
  for (let at = 0; at < 4_200; at += 100) {
    const success = Array.from({ length: 100 }, (_, i) => peer.op.put(`q/${at + i}`.padEnd(4_000, '-'), ''));
    await peer.txn({ success });
  }
  const refusal = { code: 8, details: expect.stringContaining('limit queueBytes') };
  await expect(client.call(lock, { name: btoa('q'), lease: 1 })).rejects.toMatchObject(refusal);
  expect(await peer.get('q/1')).toBeUndefined();
  expect(await client.call(lock, { name: btoa('other'), lease: 1 })).toMatchObject({ key: 'other/1' });
});
