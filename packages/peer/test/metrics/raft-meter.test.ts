import { expect, test } from 'vitest';
import { RaftMeter } from '../../src/metrics/raft-meter.js';

test('sync and commit times are recorded per batch, but no commit time for an overwritten batch', () => {
  let nowMs = 0;
  const meter = new RaftMeter({ now: () => nowMs });
  const append = (atMs: number, action: 'started' | 'durable', seq: number, first: number, last: number): void => {
    nowMs = atMs;
    meter.observe({ type: 'append', action, seq, first, last, term: 1, mustSync: true });
  };
  append(0, 'started', 1, 1, 2);
  append(0, 'started', 2, 3, 4);
  append(250, 'durable', 1, 1, 2);
  append(500, 'durable', 2, 3, 4);
  append(1000, 'started', 3, 3, 5);
  nowMs = 2000;
  meter.observe({ type: 'commit', index: 5, term: 2 });
  // The node is replaced while batch 3 is still being synced.
  append(3000, 'started', 1, 6, 6);
  append(3250, 'durable', 1, 6, 6);

  const { coterie_wal_fsync_duration_seconds: syncs, coterie_commit_duration_seconds: commits } = meter.read();
  expect(syncs).toMatchObject([{ count: 3, sum: 0.25 + 0.5 + 0.25 }]);
  expect(syncs![0]!.buckets).toContainEqual({ le: 0.25, count: 2 });
  expect(commits).toMatchObject([{ count: 2, sum: 2 + 1 }]);
});

test('the disk probe counts a wait only while a sync is pending, even for a vote; a finished sync resets it', () => {
  const meter = new RaftMeter({ now: () => 0 });
  const after = (action: 'started' | 'durable', seq: number, mustSync = true): number[] => {
    meter.observe({ type: 'append', action, seq, first: 0, last: 0, term: 0, mustSync });
    return [meter.probeDisk(true), meter.probeDisk(true)];
  };
  expect(after('started', 1)).toEqual([0, 1]);
  expect(after('started', 2)).toEqual([2, 3]);
  expect(after('durable', 1)).toEqual([0, 1]);
  expect(after('durable', 2)).toEqual([0, 0]);
  expect(after('started', 3, false)).toEqual([0, 0]);
  after('started', 4);
  expect([meter.probeDisk(false), meter.probeDisk(true), meter.probeDisk(true)]).toEqual([0, 0, 0]);
});
