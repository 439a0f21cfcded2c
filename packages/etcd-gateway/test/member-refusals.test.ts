import { describe, expect, it } from 'vitest';
// eslint-disable-next-line coterie/package-borders -- the error must come from the code that writes it
import { planChange } from '../../peer/src/membership/change-plan.js';
// eslint-disable-next-line coterie/package-borders -- the error must come from the code that writes it
import type { TrackedMember } from '../../peer/src/membership/member-states.js';
import type { Call } from '../src/call.js';
import { promoteMember, removeMember } from '../src/services/cluster-service.js';
import { etcdError } from '../src/wire/status.js';

function member(id: number, state: Partial<TrackedMember> = {}): TrackedMember {
  const identity = { id, name: `n${id}`, url: `ws://n${id}`, incarnation: 'first' };
  const health = { healthy: true, caughtUp: true, lag: 0, silentMs: 0, stalledMs: 0 };
  return { ...identity, ...health, voter: true, leader: id === 1, ...state };
}

/** A call whose changes go to the leader's planner. A real cluster would wait before it refuses them. */
function callWith(members: TrackedMember[]): Call {
  const change = (kind: 'remove' | 'promote', name: string) => {
    const plan = planChange({ kind, name }, members, []);
    return 'refusal' in plan ? Promise.reject(plan.refusal) : Promise.resolve();
  };
  return {
    user: () => ({}),
    engine: {
      roster: () => Promise.resolve({ result: { members }, position: {} }),
      promote: ({ name }: { name: string }) => change('promote', name),
    },
    peer: { members: { remove: (name: string) => change('remove', name) } },
  } as unknown as Call;
}

describe("MemberRemove fails with etcd's error for an unhealthy cluster", () => {
  it.each([
    ['the member is the last voter', [member(1)]],
    ['the remaining voters have no quorum', [member(1), member(2), member(3, { healthy: false })]],
  ])('if %s', async (_, members) => {
    await expect(removeMember({ ID: 1 }, callWith(members))).rejects.toEqual(etcdError('unhealthy'));
  });
});

describe("MemberPromote fails with etcd's error for a learner that is not ready", () => {
  it.each([
    ['has not started', { incarnation: '', healthy: false }],
    ['lags', { lag: 5_000 }],
    ['is down', { healthy: false }],
  ])('if the learner %s', async (_, state) => {
    const call = callWith([member(1), member(2, { voter: false, caughtUp: false, ...state })]);
    await expect(promoteMember({ ID: 2 }, call)).rejects.toEqual(etcdError('learnerNotReady'));
  });
});

describe("MemberPromote fails with the leader's refusal", () => {
  it.each([
    ['the voters would have no quorum', 2, { healthy: false }, { reason: 'quorum', retryable: true }],
    ['the cluster has too many voters', 20, {}, { retryable: false }],
  ])('if %s', async (_, count, state, fields) => {
    const others = Array.from({ length: count }, (_each, at) => member(3 + at, state));
    const promotion = promoteMember({ ID: 2 }, callWith([member(1), member(2, { voter: false }), ...others]));
    await expect(promotion).rejects.toMatchObject({ code: 'ERR_CONFLICT', ...fields });
  });
});
