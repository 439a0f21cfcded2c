import { expect, test } from 'vitest';
import { intentOf } from '../../src/network/member-intent.js';
import { withDrop, type Removals } from '../../src/network/removals.js';

test.each([
  ['an older release', undefined, 'learner', undefined],
  ['the option', true, undefined, undefined],
  ['a call', false, 'learner', 'learner'],
])(
  'a learner role set by %s survives a lost disk unless set by option, and a drop only if set by a call',
  (_, byOption, afterLoss, afterDrop) => {
    const { assigned, remembered, isKept } = intentOf({ wanted: 'learner', byOption });
    expect([assigned.wanted, remembered.wanted, isKept]).toEqual([afterLoss, afterDrop, false]);
  },
);

test('the last 128 dropped names keep their roles, and so do all founders', () => {
  let removals: Removals = { names: [], horizon: 0 };
  for (let id = 0; id < 200; id++) removals = withDrop(removals, { name: `m${id}`, id }, { wanted: 'voter' }, ['m0']);
  expect(removals.dropped).toHaveLength(129);
  expect(removals.dropped!.slice(0, 2)).toEqual([0, 72].map((id) => [`m${id}`, id, { wanted: 'voter' }]));
});
