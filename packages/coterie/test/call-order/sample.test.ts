// A few batches on the handles that open quickly. `handles.long.test.ts` has all kinds.
import { expect, test } from 'vitest';
import { wrongBatches } from './batches.js';
import { closing, crashing, model } from './worlds.js';

test.each([
  ['the reference model', model, 150],
  ['a store that closes', () => closing('store'), 30],
  ['a follower in a cluster with crashes', () => crashing('follower'), 30],
] as const)('calls apply in call order on %s', async (_, open, batches) => {
  await using world = await open();
  expect(await wrongBatches(world, 1, batches)).toEqual([]);
});
