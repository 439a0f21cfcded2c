import { describe, expect, test } from 'vitest';
import { admit, type AdmissionContext, type JoinRoute } from '../../src/membership/admission.js';
import { planChange } from '../../src/membership/change-plan.js';
import { encodeEdit } from '../../src/membership/conf-edit.js';
import { MemberTracker, type TrackedMember } from '../../src/membership/member-states.js';
import { promoteAll } from '../../src/membership/membership-policy.js';
import { nextEdit } from '../../src/membership/next-edit.js';
import type { ControlMessageOf } from '../../src/network/control-message.js';
import { linkIdOf } from '../../src/network/link-table.js';
import { MemberHealth } from '../../src/network/member-health.js';
import { decodeMember } from '../../src/network/member-record.js';
import { removalsOf, wasRemoved, withDrop, withRemoval } from '../../src/network/removals.js';

const electionTimeoutMs = 1000;
const rules = { policy: promoteAll, electionTimeoutMs, joinTimeoutMs: 60_000 };
const founders = ['a', 'b', 'c'].map((name, i) => ({ name, url: `m://${name}`, incarnation: `${name}${i + 1}` }));

function voter(id: number, name: string, more: Partial<TrackedMember> = {}): TrackedMember {
  const well = { healthy: true, caughtUp: true, silentMs: 0, stalledMs: 0, lag: 0 };
  return { id, name, url: `m://${name}`, incarnation: `${name}${id}`, voter: true, leader: id === 1, ...well, ...more };
}

function joiner(id: number, name: string, more: Partial<TrackedMember> = {}): TrackedMember {
  return voter(id, name, { voter: false, joining: true, rev: id, ...more });
}

function down(silentMs: number): Partial<TrackedMember> {
  return { healthy: false, caughtUp: false, silentMs, stalledMs: silentMs };
}

function admitted(
  members: readonly TrackedMember[],
  join: Partial<ControlMessageOf<'join'>> & { readonly name: string },
  route: JoinRoute = { credential: 'cluster' },
  more: Partial<AdmissionContext> = {},
): ReturnType<typeof admit> {
  const request = { type: 'join', incarnation: 'new', state: 'empty', names: [join.name], supports: 9 } as const;
  return admit({ ...request, url: `m://${join.name}`, unlisted: true, ...join }, route, {
    members,
    founders,
    electionTimeoutMs,
    retired: [],
    clientNames: ['billing'],
    featureLevel: 9,
    servedLevel: 9,
    sameList: 'link' in route,
    hasRequests: true,
    checkAddress: () => undefined,
    ...more,
  });
}

const three = [voter(1, 'a'), voter(2, 'b'), voter(3, 'c')];
const refusal = (pattern: RegExp): object => ({ refusal: expect.stringMatching(pattern) as unknown });

describe('a join', () => {
  test('of a peer that lost its disk again replaces its earlier learner, in a format older builds read', () => {
    const members = [voter(1, 'a'), voter(2, 'b'), voter(3, 'c', down(9000)), joiner(41, 'c', down(9000))];
    const admission = admitted(members, { name: 'c' }, { link: 3 });
    if (admission === undefined || !('edit' in admission)) throw new Error('not admitted');
    const status = { id: 1, lastIndex: 60 } as never;
    const { change, records } = encodeEdit(admission.edit, {
      status,
      members,
      founders,
      version: 0,
      movedTo: undefined,
    });
    expect(change.steps).toEqual([
      { op: 'addLearner', id: 0 },
      { op: 'remove', id: 41 },
    ]);
    expect(records.map((record) => Buffer.from(record!).toString())).toEqual(['[1,"c","m://c","new"]']);
  });

  test('waits while a member of that name responds, and waits longer if it is at another address', () => {
    const after = (silentMs: number, url: string): unknown =>
      admitted([...three.slice(0, 2), voter(3, 'c', down(silentMs))], { name: 'c', url });
    expect(admitted(three, { name: 'c', url: 'm://other' })).toMatchObject({ remedy: 'wait' });
    expect(after(1000, 'm://other')).toMatchObject({ remedy: 'wait' });
    expect(after(1000, 'm://c')).toHaveProperty('edit');
    expect(after(4000, 'm://other')).toHaveProperty('edit');
  });

  test('needs the secret, or a certificate for a name that was added', () => {
    const added = [...three, joiner(9, 'd', { incarnation: '', ...down(0) })];
    for (const credential of ['name', 'host', 'none'] as const)
      expect(admitted(three, { name: 'd' }, { credential })).toMatchObject(refusal(/cluster\.secret/));
    expect(admitted(added, { name: 'd' }, { credential: 'host' })).toMatchObject(refusal(/cluster\.secret/));
    expect(admitted(added, { name: 'd' }, { credential: 'name' })).toMatchObject({ edit: { remove: [9] } });
    expect(admitted(three, { name: 'billing' })).toMatchObject(refusal(/name of a client/));
    expect(admitted(three.slice(0, 2), { name: 'c' }, { link: 3 }, { retired: ['c'] })).toBeUndefined();
    const retired = { retired: ['c'], sameList: true };
    expect(admitted(three.slice(0, 2), { name: 'c' }, { credential: 'name' }, retired)).toHaveProperty('refusal');
  });

  test("is refused for a bad name or address, a live member's address, or if there are 64 members", () => {
    expect(admitted(three, { name: 'd e' })).toHaveProperty('refusal');
    expect(admitted(three, { name: 'd', url: 'ws://0.0.0.0:7001' })).toMatchObject(refusal(/not to dial/));
    expect(admitted(three, { name: 'd', url: 'm://b' })).toMatchObject(refusal(/'b' has the address/));
    const full = Array.from({ length: 64 }, (_, at) => voter(at + 1, `n${at}`));
    expect(admitted(full, { name: 'd' })).toMatchObject(refusal(/64 members/));
    expect(admitted(full.slice(1), { name: 'd' })).toHaveProperty('edit');
  });

  test('takes the place of a member that was added without a name at its address', () => {
    const unnamed = joiner(9, 'unnamed-1', { url: 'm://d', incarnation: '', wanted: 'learner' });
    const edit = { write: [{ name: 'd', wanted: 'learner' }], remove: [9] };
    expect(admitted([...three, unnamed], { name: 'd' })).toMatchObject({ edit });
  });

  test('that is repeated gets the same id while it is unfinished, but never the id of a voter', () => {
    const join = { name: 'd', incarnation: 'd9' };
    expect(admitted([...three, joiner(9, 'd')], join)).toMatchObject({ admitted: { id: 9 } });
    expect(admitted([...three, voter(9, 'd')], join)).toMatchObject({ remedy: 'renew' });
  });
});

describe('the leader', () => {
  test('promotes joiners until there are nine voters, but never one that is meant to stay a learner', () => {
    const nine = Array.from({ length: 9 }, (_, at) => voter(at + 1, `n${at}`));
    const next = (members: readonly TrackedMember[]): unknown => nextEdit(members, rules, 0)?.write?.[0];
    expect(next([...three, joiner(20, 'd')])).toMatchObject({ voter: true, joining: undefined });
    expect(next([...nine, joiner(20, 'd')])).toMatchObject({ voter: false, joining: undefined });
    expect(next([...three, joiner(20, 'd', { wanted: 'learner' })])).toMatchObject({ voter: false });
    expect(next([...three, voter(20, 'd', { voter: false, rev: 20, wanted: 'demoted' })])).toBeUndefined();
    expect(planChange({ kind: 'promote', name: 'd' }, [...nine, joiner(20, 'd')], [])).toHaveProperty('refusal');
  });

  test('drops a stalled join after its deadline, and promotes others meanwhile', () => {
    const stalled = (ms: number, more = {}): TrackedMember => joiner(9, 'd', { ...down(ms), ...more });
    expect(nextEdit([...three, stalled(59_000)], rules, 0)).toBeUndefined();
    expect(nextEdit([...three, stalled(59_000), joiner(12, 'e')], rules, 0)).toMatchObject({ write: [{ id: 12 }] });
    expect(nextEdit([...three, stalled(61_000)], rules, 0)).toEqual({ remove: [9] });
    expect(nextEdit([...three, stalled(61_000, { incarnation: '' })], rules, 0)).toBeUndefined();
    expect(nextEdit([...three, stalled(61_000, { joining: undefined })], rules, 0)).toBeUndefined();
  });

  test('drops a joining member when the previous member with the same name is back', () => {
    expect(nextEdit([...three, joiner(9, 'c')], rules, 0)).toEqual({ remove: [9] });
  });

  test('drops a learner with a duplicate name, recorded at feature levels 1 to 4', () => {
    const members = [...three, voter(9, 'c', { voter: false, ...down(100) })];
    expect(nextEdit(members, rules, 0)).toEqual({ remove: [9] });
  });

  test('replaces a voter with a joiner of another name only if it is silent and has the same address', () => {
    const next = (old: Partial<TrackedMember>, more: Partial<TrackedMember> = {}): unknown => {
      const added = joiner(9, 'd', { url: 'm://c', link: linkIdOf('d', 'm://c'), ...more });
      return nextEdit([...three.slice(0, 2), voter(3, 'c', old), added], rules, 0);
    };
    const promoted = { write: [{ id: 9, voter: true }], remove: [] };
    expect(next(down(4000))).toMatchObject({ ...promoted, remove: [3] });
    expect(next(down(2000))).toBeUndefined();
    expect(next({})).toMatchObject(promoted);
    expect(next({ ...down(4000), url: 'm://moved' })).toMatchObject(promoted);
    expect(next(down(4000), { link: 4 })).toMatchObject(promoted);
    expect(next({ ...down(4000), url: '' }, { url: '', link: linkIdOf('d', '') })).toMatchObject(promoted);
    expect(next(down(4000), { wanted: 'learner' })).toEqual({ write: [expect.objectContaining({ voter: false })] });
  });

  /** The state of a learner that has not responded in 70 s of heartbeats, at a later time. */
  function silentLearner(snapshotBytes = new Map<number, number>()): (nowMs: number) => unknown {
    const tracker = new MemberTracker(new MemberHealth(electionTimeoutMs), snapshotBytes, electionTimeoutMs);
    const progress = [{ id: 9, match: 0, state: 'snapshot', recentActive: false }];
    const status = { id: 1, role: 'leader', term: 2, commit: 50, progress, conf: { voters: [1], votersOutgoing: [] } };
    const at = (nowMs: number): unknown => tracker.states([joiner(9, 'd')], status as never, nowMs)[0];
    for (let nowMs = 0; nowMs < 70_000; nowMs += 500) at(nowMs);
    return at;
  }

  test('does not count a learner as silent or stalled while its snapshot transfer makes progress', () => {
    const snapshotBytes = new Map<number, number>();
    const at = silentLearner(snapshotBytes);
    expect(at(70_000)).toMatchObject({ silentMs: 70_000, stalledMs: 70_000 });
    snapshotBytes.set(9, 4096);
    expect(at(70_500)).toMatchObject({ silentMs: 0, stalledMs: 0, caughtUp: false });
  });

  test('does not count its own pause as the silence of a member', () => {
    const at = silentLearner();
    expect(at(200_000)).toMatchObject({ silentMs: 0, stalledMs: 0, healthy: false });
    expect(at(200_500)).toMatchObject({ silentMs: 500, stalledMs: 500 });
  });

  test("moves the list of removed names to another member's record when its holder is removed", () => {
    const removals = withRemoval(removalsOf([]), 'x', 30, []);
    const members = [voter(1, 'a', { rev: 30, removals }), joiner(40, 'd')];
    const edit = { write: [{ ...members[1]!, voter: true }], remove: [1] };
    const context = { status: { id: 1, lastIndex: 50 } as never, members, founders, version: 81, movedTo: undefined };
    const [data] = encodeEdit(edit, context).records;
    expect(decodeMember({ id: 40, data: data! })).toMatchObject({
      rev: 51,
      removals: { ...removals, dropped: [['a', 1]] },
    });
  });
});

test('a removal covers earlier member ids of that name, even after the bounded removal list evicts it', () => {
  let removals = withRemoval(withRemoval(removalsOf([]), 'a', 5, ['a']), 'x', 10, ['a']);
  expect([9, 11].map((id) => wasRemoved(removals, 'x', id))).toEqual([true, false]);
  expect(wasRemoved(removals, 'y', 9)).toBe(false);
  for (let at = 0; at < 200; at++) removals = withRemoval(removals, `n${at}`, 20 + at, ['a']);
  expect([removals.names.length, removals.names[0], wasRemoved(removals, 'x', 9)]).toEqual([129, ['a', 5], true]);
});

test('a member that the cluster dropped may rejoin, however many removals and repeated drops follow', () => {
  let removals = withDrop(withDrop(removalsOf([]), { name: 'x', id: 2 }), { name: 'y', id: 3 });
  removals = withRemoval(removals, 'y', 10, []);
  for (let at = 20; at < 420; at += 2)
    removals = withDrop(withRemoval(removals, `n${at}`, at, []), { name: `pod-${at % 60}`, id: at + 1 });
  expect([wasRemoved(removals, 'x', 2), wasRemoved(removals, 'y', 3)]).toEqual([false, true]);
  for (let at = 0; at < 200; at++) removals = withDrop(removals, { name: `m${at}`, id: 500 + at });
  expect(removals.dropped).toHaveLength(128);
});
