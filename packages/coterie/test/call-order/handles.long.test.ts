// Random batches of calls on every kind of handle. COTERIE_ORDER_SEED and COTERIE_ORDER_BATCHES choose them.
import { expect, test } from 'vitest';
import { kinds } from '../handles/handles.js';
import { wrongBatches, type World } from './batches.js';
import { closing, crashing, model, orphaned, transferring } from './worlds.js';

const seed = Number(process.env['COTERIE_ORDER_SEED'] ?? 1);
const batches = Number(process.env['COTERIE_ORDER_BATCHES'] ?? 60);

/** Each with the number of batches for one fault. A slow recovery makes that larger. */
type Case = readonly [name: string, open: () => Promise<World>, faultEvery: number];

const cases: Case[] = [
  ['the reference model', model, Infinity],
  ...[...kinds, 'solo peer' as const].map((kind): Case => [`a ${kind} that closes`, () => closing(kind), 20]),
  ...(['leader', 'follower', 'client'] as const).map((role): Case => [
    `a ${role} during leader transfers`,
    () => transferring(role),
    10,
  ]),
  ['a leader in a cluster with crashes', () => crashing('leader'), 3],
  ['a follower in a cluster with crashes', () => crashing('follower'), 3],
  ['a shared worker whose host is killed', orphaned, 30],
];

test.for(cases)('calls apply in call order on %s', { timeout: 2_000 * batches }, async (each) => {
  const [, open, faultEvery] = each;
  // With one seed for all, every handle would repeat the same few batches.
  const ownSeed = seed + cases.indexOf(each) * batches;
  await using world = await open();
  expect(await wrongBatches(world, ownSeed, batches, faultEvery)).toEqual([]);
});
