import fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { Members } from '../../src/core/members.js';
import { confOf, testConfig } from './scripted-cluster.js';
import { SeededRandom } from '../../src/testing/seeded-random.js';

/** The definition, word for word: the highest index that more than half have reached. */
function naiveMajority(matches: readonly number[]): number {
  if (matches.length === 0) return Number.POSITIVE_INFINITY;
  const reached = (index: number) => matches.filter((match) => match >= index).length;
  return Math.max(...[0, ...matches].filter((index) => reached(index) * 2 > matches.length));
}

/** `count` members, of which the first `voters` vote. */
function membersOf(count: number, voters: number): Members {
  const ids = Array.from({ length: count }, (_, i) => i + 1);
  const members = new Members(testConfig);
  members.switchTo(confOf(ids.slice(0, voters), { learners: ids.slice(voters) }), 1);
  return members;
}

function majorityIndex(matches: readonly number[], voters: number): number {
  const members = membersOf(matches.length, voters);
  for (const [i, member] of members.all.entries()) member.match = matches[i]!;
  return members.quorumIndex();
}

function majorityVote(granted: number, rejected: number, total: number): string {
  const members = membersOf(total, total);
  for (const member of members.all.slice(0, granted)) member.vote = 'granted';
  for (const member of members.all.slice(granted, granted + rejected)) member.vote = 'rejected';
  return members.voteResult();
}

describe('the highest index that a majority holds', () => {
  test('equals that of a naive implementation for random match indexes', () => {
    fc.assert(
      fc.property(fc.array(fc.nat(6), { maxLength: 9 }), (matches) => {
        expect(majorityIndex([...matches], matches.length)).toBe(naiveMajority(matches));
      }),
      { numRuns: 5000 },
    );
  });

  test('ignores the match indexes of learners', () => expect(majorityIndex([3, 1, 2, 99, 99, 99], 3)).toBe(2));
});

describe('an election', () => {
  test.each([
    [0, 0, 0, 'won'],
    [1, 0, 1, 'won'],
    [1, 0, 2, 'pending'],
    [0, 1, 2, 'lost'],
    [2, 1, 3, 'won'],
    [1, 1, 3, 'pending'],
    [1, 2, 3, 'lost'],
    [2, 2, 4, 'lost'],
    [2, 2, 5, 'pending'],
  ])('with %i granted and %i rejected of %i votes is %s', (granted, rejected, total, result) => {
    expect(majorityVote(granted, rejected, total)).toBe(result);
  });

  test('is won if and only if the granting voters would also be a quorum for a commit', () => {
    fc.assert(
      fc.property(fc.array(fc.constantFrom(0, 1), { minLength: 1, maxLength: 9 }), (votes) => {
        const granted = votes.filter((vote) => vote === 1).length;
        const won = majorityVote(granted, votes.length - granted, votes.length) === 'won';
        expect(won).toBe(naiveMajority(votes) === 1);
      }),
    );
  });
});

describe('a simple or joint configuration', () => {
  /** Some of the ids 1 to 9, none of them twice. */
  function draw(random: SeededRandom, least: number): number[] {
    const ids = Array.from({ length: 9 }, (_, i) => i + 1).filter(() => random.chance(0.5));
    return ids.length >= least ? ids : [1 + random.nextInt(9)];
  }

  test('agrees with a naive majority count on commits, votes, quorum checks and reads in 50,000 random cases', () => {
    const random = new SeededRandom(27);
    const wrong: number[] = [];
    const seen = { joint: 0, won: 0, lost: 0, pending: 0 };
    for (let run = 0; run < 50_000; run++) {
      const voters = draw(random, 1);
      const votersOutgoing = random.chance(0.6) ? draw(random, 1) : [];
      const members = new Members(testConfig);
      members.switchTo(confOf(voters, { votersOutgoing }), 1);
      for (const progress of members.all) {
        progress.match = random.nextInt(12);
        progress.vote = random.pick(['pending', 'granted', 'rejected'] as const);
        progress.active = random.chance(0.6);
        progress.readAck = random.nextInt(4);
      }
      const halves = votersOutgoing.length === 0 ? [voters] : [voters, votersOutgoing];
      const inAll = (holds: (id: number) => boolean): boolean =>
        halves.every((half) => half.filter(holds).length * 2 > half.length);
      const of = (id: number) => members.get(id)!;
      const reached = Array.from({ length: 13 }, (_, index) => index).filter((index) =>
        inAll((id) => of(id).match >= index),
      );
      const won = inAll((id) => of(id).vote === 'granted');
      // Lost when not even a yes of everybody who has not answered would do.
      const lost = !inAll((id) => of(id).vote !== 'rejected');
      const vote = won ? 'won' : lost ? 'lost' : 'pending';
      const right =
        members.quorumIndex() === Math.max(...reached) &&
        members.voteResult() === vote &&
        members.quorumActive() === inAll((id) => of(id).active) &&
        members.readConfirmed(2) === inAll((id) => of(id).readAck >= 2);
      if (!right) wrong.push(run);
      if (votersOutgoing.length > 0) seen.joint++;
      seen[vote]++;
    }
    // The first few failures are enough for a diagnosis.
    expect(wrong.slice(0, 5)).toEqual([]);
    expect(Object.values(seen).every((count) => count > 1000)).toBe(true);
  });
});
