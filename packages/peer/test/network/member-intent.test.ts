import { expect, test } from 'vitest';
import { intentOf } from '../../src/network/member-intent.js';
import { withDrop, type Removals } from '../../src/network/removals.js';

test.each([
  ['a lost disk, but not a drop from the cluster, if an older release set it', undefined, 'learner', undefined],
  ['neither a lost disk nor a drop from the cluster, if the learner option set it', true, undefined, undefined],
  ['both a lost disk and a drop from the cluster, if a members call set it', false, 'learner', 'learner'],
])('the learner role survives %s', (_, byOption, afterLoss, afterDrop) => {
  const { assigned, remembered, isKept } = intentOf({ wanted: 'learner', byOption });
  expect([assigned.wanted, remembered.wanted, isKept]).toEqual([afterLoss, afterDrop, false]);
});

test('the cluster remembers the roles of the last 128 dropped members, and of all dropped founders', () => {
  let removals: Removals = { names: [], horizon: 0 };
  for (let id = 0; id < 200; id++) removals = withDrop(removals, { name: `m${id}`, id }, { wanted: 'voter' }, ['m0']);
  expect(removals.dropped).toHaveLength(129);
  expect(removals.dropped!.slice(0, 2)).toEqual([0, 72].map((id) => [`m${id}`, id, { wanted: 'voter' }]));
});
