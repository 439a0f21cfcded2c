import { expect, test } from 'vitest';
import type { PeerOptions } from '../../src/index.js';
import { GrowingCluster } from '../membership/growing-cluster.js';

const invalid: [unknown, string][] = [
  [{ voters: 0 }, 'autopilot.voters'],
  [{ voters: 10 }, 'autopilot.voters'],
  [{ voters: '3' }, 'autopilot.voters'],
  [{ voters: 3, minVoters: 5 }, 'autopilot.minVoters'],
  [{ deadAfterMs: NaN }, 'autopilot.deadAfterMs'],
  [{ deadAfter: 5000 }, 'autopilot.deadAfter'],
  ['on', 'autopilot'],
];

test.each(invalid)(
  'with cluster.join, openPeer refuses autopilot: %o, and names the invalid option',
  async (autopilot, argument) => {
    await using cluster = new GrowingCluster({ autopilot: autopilot as PeerOptions['autopilot'] });
    await expect(cluster.start('b', ['a'])).rejects.toMatchObject({ code: 'ERR_INVALID_ARGUMENT', argument });
  },
);

test.each(invalid)('with cluster.peers, openPeer refuses autopilot: %o too', async (autopilot, argument) => {
  await using cluster = new GrowingCluster({ autopilot: autopilot as PeerOptions['autopilot'] });
  await expect(cluster.found(['a'])).rejects.toMatchObject({ code: 'ERR_INVALID_ARGUMENT', argument });
});
