import { expect, test } from 'vitest';
import { keptBytes, replicatedLimits, type WriteResult } from '@coterie/kv/commands';
import { OutcomeCache } from '../../src/apply/session/outcome-cache.js';

const put = (revision: number): WriteResult => ({ kind: 'put', ok: true, revision });
const txn = (revision: number): WriteResult => ({
  kind: 'txn',
  revision,
  succeeded: true,
  results: Array.from({ length: 100 }, () => ({ kind: 'put' })),
});

test('at(n) returns the nth newest outcome, however many older ones were trimmed', () => {
  const kept = new OutcomeCache();
  for (let revision = 1; revision <= 100_000; revision++) {
    kept.push(put(revision));
    // As a proposer acknowledges: a handful are open at any time.
    kept.trim(5);
  }
  expect(kept.count).toBe(5);
  expect([0, 4, 5].map((fromEnd) => kept.at(fromEnd))).toEqual([put(100_000), put(99_996), undefined]);
  expect([...kept]).toEqual([99_996, 99_997, 99_998, 99_999, 100_000].map(put));
});

test('the oldest outcomes are evicted above the limit on count or bytes', () => {
  const many = new OutcomeCache();
  for (let revision = 1; revision <= replicatedLimits.openOperations + 7; revision++) many.push(put(revision));
  expect(many.count).toBe(replicatedLimits.openOperations);
  const large = new OutcomeCache();
  for (let revision = 1; revision <= 1_000; revision++) large.push(txn(revision));
  expect(large.count).toBe(Math.floor(replicatedLimits.sessionResultBytes / keptBytes(txn(1))));
  expect(large.at(0)).toEqual(txn(1_000));
});
