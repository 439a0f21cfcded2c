import { op } from '@coterie/kv';
import { expect, test } from 'vitest';
import { openPeer } from '../../src/open-peer.js';

test("writes deferred by a log entry's limit on deletes are retried in order", { timeout: 60_000 }, async () => {
  const peer = await openPeer({
    name: 'a',
    dataDir: ':memory:',
    cluster: { id: 'put-off', solo: true },
    electionTimeoutMs: 100,
  });
  try {
    await peer.ready();
    const count = 6_000;
    const perTxn = 100;
    for (let first = 0; first < count; first += perTxn) {
      const puts = (prefix: string) => Array.from({ length: perTxn }, (_, i) => op.put(`${prefix}${first + i}`, ''));
      await peer.txn({ success: puts('a/') });
      await peer.txn({ success: puts('b/') });
    }
    // All share one entry. The first two exceed its limit on deletes, so the third and the put after it are deferred to
    // a later entry.
    const deletes = ['a/', 'b/', 'c/'].map((prefix) => peer.delete({ prefix }));
    const put = peer.put('after', '');
    const deleted = await Promise.all(deletes);
    expect(deleted.map((each) => each.deleted)).toEqual([count, count, 0]);
    expect((await put).revision).toBeGreaterThan(deleted[1]!.revision);
  } finally {
    await peer.close();
  }
});
