import { guardedLogger } from '@coterie/kv';
import { expect, test } from 'vitest';
import type { MemberInfo, PeerStatus } from '../../src/index.js';
import { StatusLog } from '../../src/metrics/status-log.js';

const member = (name: string, change: Partial<MemberInfo> = {}): MemberInfo => ({
  name,
  url: `ws://${name}`,
  voter: true,
  healthy: true,
  ...change,
});

/** A log that has seen a healthy follower. `after` applies a change twice, and returns what was logged. */
function follower(): { after(change: Partial<PeerStatus>): string[]; wait(ms: number): string[] } {
  const events: string[] = [];
  const info = (fields: object): void => {
    const { event, member: name = '' } = fields as { event: string; member?: string };
    events.push(`${event} ${name}`.trim());
  };
  let nowMs = 0;
  const log = new StatusLog({ ...guardedLogger(undefined), info }, { now: () => nowMs }, 1000);
  const members = [member('a'), member('b'), member('c')];
  let status = { name: 'a', state: 'ready', role: 'follower', leader: 'b', term: 1, members } as unknown as PeerStatus;
  const after = (change: Partial<PeerStatus>): string[] => {
    status = { ...status, ...change };
    log.update(status);
    log.update(status);
    return events.splice(0);
  };
  after({});
  const wait = (ms: number): string[] => {
    nowMs += ms;
    log.tick();
    return events.splice(0);
  };
  return { after, wait };
}

test('each change of the membership is logged once', () => {
  const log = follower();
  const withD = (change: Partial<MemberInfo>) => ({
    members: [member('a'), member('b'), member('c'), member('d', change)],
  });
  expect(log.after(withD({ voter: false, healthy: false }))).toEqual(['member-added d']);
  expect(log.after(withD({ voter: false }))).toEqual(['member-up d']);
  expect(log.after(withD({}))).toEqual(['member-promoted d']);
  expect(log.after(withD({ voter: false, url: 'ws://new' }))).toEqual(['member-demoted d', 'member-moved d']);
  expect(log.after({ members: [member('a'), member('b'), member('c')] })).toEqual(['member-removed d']);
});

test('a new leader logs member-down only for members that stay silent for an election timeout', () => {
  const log = follower();
  const silent = { healthy: false };
  const members = [member('a'), member('b', silent), member('c', silent)];
  expect(log.after({ role: 'leader', leader: 'a', term: 2, members })).toEqual(['role-changed', 'leader-changed']);
  expect(log.after({ members: members.with(2, member('c')) })).toEqual([]);
  expect(log.wait(999)).toEqual([]);
  expect(log.wait(1)).toEqual(['member-down b']);
  expect(log.wait(1000)).toEqual([]);
});

test('a rebuild is logged as a change of state, not as a change of membership', () => {
  const log = follower();
  expect(log.after({ state: 'rebuilding', members: [] })).toEqual(['state-changed']);
  expect(log.after({ state: 'ready', members: [member('a'), member('b'), member('c')] })).toEqual(['state-changed']);
});

test('catching up is logged at its start and its end', () => {
  const log = follower();
  expect(log.after({ catchingUp: { entries: 900 } })).toEqual(['catching-up']);
  expect(log.after({ catchingUp: { entries: 300 } })).toEqual([]);
  expect(log.after({ catchingUp: undefined as never })).toEqual(['caught-up']);
});
