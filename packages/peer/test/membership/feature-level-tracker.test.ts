import type { CoreStatus } from '@coterie/raft';
import { expect, test } from 'vitest';
import { FeatureLevelTracker, type FeatureLevelHost } from '../../src/membership/feature-level-tracker.js';

interface Cluster {
  readonly level?: number;
  readonly leader?: number;
  readonly voters?: readonly number[];
  readonly votersOutgoing?: readonly number[];
  readonly learners?: readonly number[];
  readonly absent?: readonly number[];
}

/** The tracker of member 1, which supports level 10. */
function trackerOf({
  level = 4,
  leader = 1,
  voters = [1, 2, 3],
  votersOutgoing = [],
  learners = [],
  absent = [],
}: Cluster) {
  const conf = { voters, votersOutgoing, learners, learnersNext: [] };
  const status = { id: 1, role: leader === 1 ? 'leader' : 'follower', leader, conf } as unknown as CoreStatus;
  const time = { nowMs: 0 };
  const host = {
    directory: { members: [...voters, ...learners].map((id) => ({ id, name: `n${id}` })) },
    identity: { memberId: 1 },
    supportedLevel: 10,
    servedLevel: 9,
    status: () => status,
    absent: () => absent,
    now: () => time.nowMs,
    featureLevel: () => level,
    raiseLevel: () => undefined,
  };
  return { tracker: new FeatureLevelTracker(host as unknown as FeatureLevelHost, () => undefined), status, time };
}

test.each<[string, Cluster, Record<number, number>, number | undefined]>([
  ['all members report it', {}, { 2: 10, 3: 10 }, 10],
  ['one member runs 0.9.0', {}, { 2: 9, 3: 10 }, 9],
  ['one of three is lost', {}, { 2: 10 }, 9],
  ['one of three is lost at level 9', { level: 9 }, { 2: 10 }, undefined],
  ['there is no quorum', {}, {}, undefined],
  ['a voter reports less', {}, { 2: 10, 3: 4 }, undefined],
  ['a learner reports less', { learners: [4] }, { 2: 10, 3: 10, 4: 4 }, undefined],
  ['only a learner reports', { learners: [4] }, { 4: 10 }, undefined],
  ['half of a joint configuration has no quorum', { votersOutgoing: [1, 4, 5] }, { 2: 10 }, undefined],
  ['the other half has none', { votersOutgoing: [1, 4, 5] }, { 4: 10 }, undefined],
  ['both halves have one', { votersOutgoing: [1, 4, 5] }, { 2: 10, 4: 10 }, 9],
  ['two of four report', { voters: [1, 2, 3, 4] }, { 2: 10 }, undefined],
  ['a stalled join is silent', { level: 9, learners: [4], absent: [4] }, { 2: 10, 3: 10 }, 10],
  ['a stalled join runs 0.9.0', { level: 9, learners: [4], absent: [4] }, { 2: 10, 3: 10, 4: 9 }, undefined],
])('the level that a leader proposes if %s', (_, cluster, reports, expected) => {
  const { tracker, status, time } = trackerOf(cluster);
  tracker.tick(status);
  time.nowMs += 1000;
  for (const [id, level] of Object.entries(reports)) tracker.record(Number(id), level);
  expect(tracker.raiseIfAgreed()).toBe(expected);
});

test('a new cluster rises in one step if its last report comes within a second', () => {
  const { tracker, status } = trackerOf({ level: 1 });
  tracker.tick(status);
  tracker.record(2, 10);
  expect(tracker.raiseIfAgreed()).toBeUndefined();
  tracker.record(3, 10);
  expect(tracker.raiseIfAgreed()).toBe(10);
});

test('a member holds the level only while its report is fresh', () => {
  const { tracker, status, time } = trackerOf({});
  tracker.tick(status);
  tracker.record(3, 4);
  expect(tracker.holders()).toEqual(['n3']);
  time.nowMs += 4000;
  tracker.record(2, 10);
  expect([tracker.holders(), tracker.raiseIfAgreed()]).toEqual([[], 9]);
});

test.each([
  [2, 9],
  [3, undefined],
])('a follower gives leader %i a second, and proposes level 9 if that leader has reported', (leader, expected) => {
  const { tracker, status, time } = trackerOf({ leader });
  tracker.record(2, 10);
  tracker.tick(status);
  expect(tracker.raiseIfAgreed()).toBeUndefined();
  time.nowMs += 1000;
  expect(tracker.raiseIfAgreed()).toBe(expected);
});
