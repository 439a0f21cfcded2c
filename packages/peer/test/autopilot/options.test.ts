import { expect, test } from 'vitest';
import type { PeerOptions } from '../../src/index.js';
import { GrowingCluster } from '../membership/growing-cluster.js';

const invalid: [PeerOptions['autopilot'], string][] = [
  [{ voters: 0 }, 'autopilot.voters'],
  [{ voters: 10 }, 'autopilot.voters'],
  [{ voters: '3' }, 'autopilot.voters'],
  [{ voters: 3, minVoters: 5 }, 'autopilot.minVoters'],
  [{ deadAfterMs: NaN }, 'autopilot.deadAfterMs'],
  [{ deadAfter: 5000 }, 'autopilot.deadAfter'],
  ['on' as unknown as boolean, 'autopilot'],
];

test.each(invalid)(
  'with cluster.join, openPeer refuses autopilot: %o, and names the invalid option',
  async (autopilot, argument) => {
    await using cluster = new GrowingCluster({ autopilot });
    await expect(cluster.start('b', ['a'])).rejects.toMatchObject({ code: 'ERR_INVALID_ARGUMENT', argument });
  },
);

test('with a static peer list, an invalid autopilot option causes only a warning', async () => {
  await using cluster = new GrowingCluster({ autopilot: { cleanup: true } });
  await cluster.found(['a']);
  expect(cluster.warnings).toEqual([expect.stringMatching(/autopilot stays off: .*autopilot\.cleanup/)]);
});
