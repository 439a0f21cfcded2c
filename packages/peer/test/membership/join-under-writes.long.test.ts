import { expect, test } from 'vitest';
import { GrowingCluster, untilRoster } from './growing-cluster.js';

test('a member joins under writes that exceed heldLogBytes, and the leader warns that it slows them', async () => {
  const limits = { heldLogBytes: 1024, checkpointBytes: 256 << 10, trailingEntries: 1, trailingBytes: 1 };
  await using cluster = new GrowingCluster({ limits });
  const leader = await cluster.foundToGrow('a');
  const value = 'x'.repeat(8192);
  for (let i = 0; i < 300; i++) await leader.put(`k/${i}`, value);
  let writing = true;
  const writers = Array.from({ length: 4 }, async (_, i) => {
    while (writing) await leader.put(`k/${i}`, value);
  });
  try {
    await cluster.join('b', ['a']);
    await untilRoster(leader, 'a b');
  } finally {
    writing = false;
    await Promise.all(writers);
  }
  expect(cluster.warnings).toContainEqual(expect.stringMatching(/^a: writes are slowed .*"member":"b"/));
}, 120_000);
