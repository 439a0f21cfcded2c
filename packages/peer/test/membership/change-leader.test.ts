import { featureLevels } from '@coterie/kv/commands';
import { expect, test, vi } from 'vitest';
import { ChangeLeader } from '../../src/membership/change-leader.js';

function member(id: number, name: string, more = {}) {
  const state = { voter: true, leader: id === 1, healthy: true, caughtUp: true, silentMs: 0, stalledMs: 0, lag: 0 };
  return { id, name, url: `m://${name}`, incarnation: `${name}-${id}`, rev: id, ...state, ...more };
}

const silent = { healthy: false, caughtUp: false, silentMs: 9000, stalledMs: 9000 };

/** Each change leaves a responding majority, even if the voters lack one response before it. */
const changes = {
  promotion: () => ({ learner: member(20, 'new', { voter: false, joining: true }) }),
  replacement: (last: string) => ({ learner: member(20, last, { voter: false, joining: true }) }),
  'requested promotion': () => ({
    learner: member(20, 'new', { voter: false, wanted: 'learner' }),
    request: { kind: 'promote', name: 'new' },
  }),
  'requested removal': (last: string) => ({ request: { kind: 'remove', name: last } }),
  'requested demotion': (last: string) => ({ request: { kind: 'demote', name: last } }),
};

/** Whether a leader proposes the change while the first `up` of `count` voters respond. */
function proposes(kind: keyof typeof changes, count: number, up: number): boolean {
  const { learner, request } = { learner: undefined, request: undefined, ...changes[kind](`n${count}`) };
  const voters = Array.from({ length: count }, (_, at) => member(at + 1, `n${at + 1}`, at < up ? {} : silent));
  const members = learner === undefined ? voters : [...voters, learner];
  const conf = { voters: voters.map(({ id }) => id), votersOutgoing: [], learners: learner ? [learner.id] : [] };
  const status = { id: 1, role: 'leader', term: 2, applied: 30, lastIndex: 30, conf };
  const change = vi.fn(() => ({ ok: true, term: 2, index: 31 }));
  const leader = new ChangeLeader({
    tracker: { states: () => members },
    directory: { members, version: 20 },
    identity: {},
    electionTimeoutMs: 1000,
    featureLevel: () => featureLevels.membership,
    status: () => status,
    termAt: () => 2,
    now: () => 0,
    movedTo: () => undefined,
    ping: () => undefined,
    change,
  } as never);
  for (let round = 0; round < 2; round++) {
    if (request === undefined) leader.tick(status as never);
    else leader.onChange({ term: 2, version: 20, nonce: 1, name: 'n1', change: request } as never);
    for (const { id, healthy } of members) if (healthy) leader.answered(id);
  }
  return change.mock.calls.length > 0;
}

test.each(Object.keys(changes) as (keyof typeof changes)[])(
  'a %s is proposed only while a majority of the current voters responds',
  (kind) => {
    for (let count = 2; count <= 8; count++)
      for (let up = 1; up < count; up++) expect(proposes(kind, count, up), `${up} of ${count}`).toBe(2 * up > count);
  },
);
