import type { CoreStatus, Message } from '@coterie/raft';
import { expect, test } from 'vitest';
import { VoteFloor } from '../../src/network/vote-floor.js';
import { isRolledBack, AckTracker } from '../../src/network/ack-tracker.js';

const head = { group: 0, from: 2, to: 1 } as const;
const leading = (term: number, match: number): CoreStatus =>
  ({
    id: 1,
    role: 'leader',
    term,
    progress: [
      { id: 1, match: 99 },
      { id: 2, match },
    ],
  }) as unknown as CoreStatus;

test('a member counts as rolled back if it lost an acknowledged entry or a vote, unless it is in a later term', () => {
  const acks = new AckTracker();
  expect(acks.of(2)).toBeUndefined();
  acks.observeProgress(leading(3, 10));
  acks.observeProgress(leading(3, 8));
  acks.observeVotes([{ ...head, type: 'voteResponse', term: 3, reject: false }]);
  acks.observeVotes([{ ...head, type: 'voteResponse', term: 4, reject: true }]);
  const known = acks.of(2)!;
  expect(known).toEqual({ term: 3, index: 10, vote: 1 });
  expect(isRolledBack({ term: 3, vote: 1, lastIndex: 10 }, known)).toBe(false);
  expect(isRolledBack({ term: 3, vote: 1, lastIndex: 9 }, known)).toBe(true);
  expect(isRolledBack({ term: 3, vote: 3, lastIndex: 12 }, known)).toBe(true);
  expect(isRolledBack({ term: 2, vote: 1, lastIndex: 12 }, known)).toBe(true);
  // The leader of term 4 may have truncated it.
  expect(isRolledBack({ term: 4, vote: 0, lastIndex: 2 }, known)).toBe(false);
  acks.note(2, 4, 0);
  acks.note(2, 3, 50);
  expect(acks.of(2)).toEqual({ term: 4, index: 0, vote: 0 });
});

test('the vote floor denies votes to candidates that lack committed entries, and in a term already reached', () => {
  const floor = new VoteFloor();
  const vote = (type: 'vote' | 'preVote', term: number, lastTerm: number, lastIndex: number): Message => ({
    ...head,
    type,
    term,
    lastTerm,
    lastIndex,
  });
  expect(floor.mayReceive(vote('vote', 1, 0, 0))).toBe(true);
  expect(floor.committed({ term: 2, index: 20 })).toBe(true);
  expect(floor.committed({ term: 1, index: 30 })).toBe(false);
  floor.reached(5);
  expect(floor.mayReceive(vote('vote', 6, 2, 19))).toBe(false);
  expect(floor.maySend(vote('preVote', 6, 1, 30))).toBe(false);
  expect(floor.mayReceive(vote('vote', 6, 2, 20))).toBe(true);
  expect(floor.mayReceive(vote('vote', 6, 3, 4))).toBe(true);
  expect(floor.mayReceive(vote('vote', 5, 2, 20))).toBe(false);
  // A request promises nothing. If it were refused, a lagging member would never reach a later term.
  expect(floor.mayReceive(vote('preVote', 5, 2, 20))).toBe(true);
  expect(floor.maySend(vote('vote', 5, 2, 20))).toBe(true);
  expect(floor.mayReceive({ ...head, type: 'timeoutNow', term: 1 })).toBe(true);
});
