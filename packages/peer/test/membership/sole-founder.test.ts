import { expect, test } from 'vitest';
import { SecondClusterCheck } from '../../src/membership/sole-founder.js';

/** A wiped founder `a`, and what the member `b` of its former cluster sends. Each fact is needed for a stop. */
const secondCluster = {
  uid: 7,
  founders: ['new'],
  voters: [1],
  callerUid: 8,
  answerUid: 8,
  recorded: { name: 'a', url: 'ws://a', incarnation: 'old' },
  listed: { name: 'a', incarnation: 'old' },
  leader: 'c' as string | undefined,
};

function stops(changes: Partial<typeof secondCluster>): boolean {
  const { uid, founders, voters, callerUid, answerUid, recorded, listed, leader } = { ...secondCluster, ...changes };
  const errors: Error[] = [];
  const check = new SecondClusterCheck({
    identity: { name: 'a', incarnation: 'new', uid, founders: founders.map((incarnation) => ({ incarnation })) },
    directory: { url: 'ws://a' },
    status: () => ({ id: 1, conf: { voters, votersOutgoing: [] } }),
    probe: () => undefined,
    diverged: (error: Error) => errors.push(error),
  } as never);
  const sender = { name: 'b', incarnation: 'b', state: 'member', names: ['a'], url: 'ws://b' };
  check.onCall({ ...sender, type: 'who', uid: callerUid, book: { members: [recorded] } } as never);
  const stopped = check.onAnswer({ ...sender, type: 'iam', uid: answerUid, leader, members: [listed] } as never);
  expect(errors).toHaveLength(Number(stopped));
  return stopped;
}

test('a sole founder stops when a cluster with a leader looks for its member there', () => {
  expect(stops({})).toBe(true);
});

test.for<[string, Partial<typeof secondCluster>]>([
  ['the caller has no leader', { leader: undefined }],
  ['the caller takes the former process for the leader', { leader: 'a' }],
  ['the caller is of its own cluster', { callerUid: 7, answerUid: 7 }],
  ['the answer is from a third cluster', { answerUid: 9 }],
  ['the member with its name has another address', { recorded: { name: 'a', url: 'ws://x', incarnation: 'old' } }],
  ['the member at its address has another name', { recorded: { name: 'x', url: 'ws://a', incarnation: 'old' } }],
  ['its name was only announced', { recorded: { name: 'a', url: 'ws://a', incarnation: '' } }],
  ['its name was removed after the call', { listed: { name: 'b', incarnation: 'b' } }],
  ['its own cluster has other voters', { voters: [1, 5] }],
  ['it has bootstrapped with others', { founders: ['new', 'other'] }],
  ['it has joined its cluster', { founders: ['other'] }],
  ['it was restored', { uid: 2 ** 48 }],
])('it keeps running if %s', ([, changes]) => {
  expect(stops(changes)).toBe(false);
});
