import { expect, test } from 'vitest';
import { createElections, openPeer } from '../../src/index.js';

test('runWhileLeader still runs its work if the event loop blocks beyond the TTL during the campaign', async () => {
  await using peer = await openPeer({ name: 'a', dataDir: ':memory:', cluster: { id: 'x', solo: true } });
  const election = createElections(peer, { ttlMs: 300 }).election('billing');
  for (let time = 0; time < 8; time++) {
    const work = election.runWhileLeader(() => 'worked');
    setImmediate(() => {
      const until = performance.now() + 400;
      while (performance.now() < until);
    });
    expect(await work).toBe('worked');
  }
});
