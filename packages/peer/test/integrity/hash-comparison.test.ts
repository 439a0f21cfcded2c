import type { ConfState } from '@coterie/raft';
import { expect, test } from 'vitest';
import { HashComparison } from '../../src/integrity/hash-comparison.js';

const conf = (...voters: number[]): ConfState => ({
  voters,
  votersOutgoing: [],
  learners: [],
  learnersNext: [],
  autoLeave: false,
});
const at = (index: number, chain: number) => ({ index, revision: 1, chain, content: 7 });

function compared(own: number, others: Readonly<Record<number, number>>, voters: ConfState): string {
  const comparison = new HashComparison(1);
  for (const [id, chain] of Object.entries(others)) comparison.report(Number(id), [[1024, chain, 7]]);
  return comparison.verdict([at(1024, own)], voters).kind;
}

test("the verdict is 'minority' if a state hash differs from most voters, and 'agree' if it matches", () => {
  expect(compared(5, { 2: 9, 3: 9 }, conf(1, 2, 3))).toBe('minority');
  expect(compared(9, { 2: 9, 3: 5 }, conf(1, 2, 3))).toBe('agree');
  // A learner is compared with the voters, but does not count toward a majority.
  expect(compared(5, { 2: 9, 3: 9 }, conf(2, 3))).toBe('minority');
  expect(compared(5, { 2: 5, 3: 9 }, conf(1, 2))).toBe('agree');
});

test("the verdict is 'split' if hashes differ without a majority; a missing report is no difference", () => {
  expect(compared(5, { 2: 9 }, conf(1, 2))).toBe('split');
  expect(compared(5, { 2: 9 }, conf(1, 2, 3))).toBe('split');
  expect(compared(5, { 2: 9, 3: 9 }, conf(1, 2, 3, 4, 5))).toBe('split');
  expect(compared(5, { 2: 5 }, conf(1, 2, 3, 4, 5))).toBe('agree');
  expect(compared(5, {}, conf(1, 2, 3))).toBe('agree');
});

test("'minority' needs both majorities of a joint configuration, and a new report replaces the old", () => {
  const joint = { ...conf(1, 2, 3), votersOutgoing: [3, 4, 5] };
  expect(compared(5, { 2: 9, 3: 9 }, joint)).toBe('split');
  expect(compared(5, { 2: 9, 3: 9, 4: 9 }, joint)).toBe('minority');
  const comparison = new HashComparison(1);
  comparison.report(2, [[1024, 9, 7]]);
  comparison.report(2, [[2048, 5, 7]]);
  expect(comparison.verdict([at(1024, 5)], conf(1, 2)).kind).toBe('agree');
});
