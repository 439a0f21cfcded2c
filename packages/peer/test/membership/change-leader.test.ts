import type { ConfChange } from '@coterie/raft';
import { expect, test } from 'vitest';
import { ChangeLeader } from '../../src/membership/change-leader.js';

const responding = { healthy: true, caughtUp: true, silentMs: 0, stalledMs: 0 };
const silent = { healthy: false, caughtUp: false, silentMs: 9000, stalledMs: 9000 };

function member(id: number, name: string, more = {}) {
  const state = { voter: true, leader: id === 1, lag: 0, ...responding };
  return { id, name, url: `m://${name}`, incarnation: `${name}-${id}`, rev: id, ...state, ...more };
}

interface Change {
  readonly learner?: ReturnType<typeof member>;
  readonly request?: object;
  /** The step that the leader is expected to propose. */
  readonly step: string;
}

/** Returns a function that tells whether the leader has proposed the change, once the first `up` voters respond. */
function leaderOf(count: number, { learner, request, step }: Change): (up: number) => boolean {
  const voters = Array.from({ length: count }, (_, at) => member(at + 1, `n${at + 1}`));
  const members = learner === undefined ? voters : [...voters, learner];
  const conf = { voters: voters.map(({ id }) => id), votersOutgoing: [], learners: learner ? [learner.id] : [] };
  const status = { id: 1, role: 'leader', term: 2, applied: 30, lastIndex: 30, conf };
  const proposed: string[] = [];
  const leader = new ChangeLeader({
    tracker: { states: () => members },
    directory: { members, version: 20 },
    identity: {},
    electionTimeoutMs: 1000,
    servedLevel: 9,
    featureLevel: () => 9,
    status: () => status,
    termAt: () => 2,
    now: () => 0,
    movedTo: () => undefined,
    ping: () => undefined,
    change: ({ steps }: ConfChange) => {
      proposed.push(...steps.map(({ op, id }) => `${op} ${id}`));
      return { ok: true, term: 2, index: status.applied };
    },
  } as never);
  return (up) => {
    for (const voter of voters) Object.assign(voter, voter.id <= up ? responding : silent);
    for (let round = 0; round < 2; round++) {
      if (request === undefined) leader.tick(status as never);
      else leader.onChange({ term: 2, version: 20, nonce: 1, name: 'n1', change: request } as never);
      for (const { id, healthy } of members) if (healthy) leader.answered(id);
    }
    return proposed.includes(step);
  };
}

const joining = { voter: false, joining: true };
const learner = member(20, 'new', { voter: false, wanted: 'learner' });

/** Each change leaves a responding majority, even if only half of the voters respond before it. */
const changes: Record<string, (last: number) => Change> = {
  promotion: () => ({ learner: member(20, 'new', joining), step: 'addVoter 20' }),
  replacement: (last) => ({ learner: member(20, `n${last}`, joining), step: 'addVoter 20' }),
  'requested promotion': () => ({ learner, request: { kind: 'promote', name: 'new' }, step: 'addVoter 20' }),
  'requested removal': (last) => ({ request: { kind: 'remove', name: `n${last}` }, step: `remove ${last}` }),
  'requested demotion': (last) => ({ request: { kind: 'demote', name: `n${last}` }, step: `addLearner ${last}` }),
};

test.each(Object.entries(changes))('a %s waits until a majority of the current voters responds', (kind, changeOf) => {
  for (let count = 2; count <= 8; count++) {
    const proposes = leaderOf(count, changeOf(count));
    // Only a silent voter is replaced.
    const most = kind === 'replacement' ? count - 1 : count;
    for (let up = 1; up <= most; up++) expect(proposes(up), `${up} of ${count}`).toBe(2 * up > count);
  }
});

test('the leader removes a stalled learner even if only half of the voters respond', () => {
  const expired = member(20, 'new', { ...joining, ...silent, stalledMs: 61_000 });
  expect(leaderOf(4, { learner: expired, step: 'remove 20' })(2)).toBe(true);
});
