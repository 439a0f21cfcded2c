import { expect, test } from 'vitest';
import { StoredIdentity } from '../../src/lifecycle/stored-identity.js';
import { MembershipManager } from '../../src/membership/membership-manager.js';
import { departure } from '../../src/membership/replacement.js';
import type { ControlMessage } from '../../src/network/control-message.js';
import { LinkDirectory } from '../../src/network/link-directory.js';
import { encodeMember, type Member } from '../../src/network/member-record.js';

/** The state of a peer with the static list a, b, c that has applied a configuration with these members. */
function directoryOf(name: string, members: readonly Member[]): LinkDirectory {
  const directory = new LinkDirectory(name, { a: 'm://a', b: 'm://b', c: 'm://c' });
  directory.apply(members.map((member) => ({ id: member.id, data: encodeMember(member) })));
  return directory;
}

const nobody = { voters: [], votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false };

/** The control message in which member 'a' describes itself. */
function description(
  says: Pick<ControlMessage & { readonly type: 'iam' }, 'members' | 'appliedIndex'>,
): ControlMessage {
  const sender = { name: 'a', incarnation: 'a1', state: 'member', uid: 7, names: ['a', 'b', 'c'] } as const;
  return { ...sender, type: 'iam', url: 'm://a', memberId: 1, founders: [], ...says };
}

const voter = (id: number, name: string) => ({ id, name, incarnation: `${name}1`, voter: true });

function managerOf(
  status: object,
  members: readonly Member[] = [],
): {
  readonly manager: MembershipManager;
  readonly removals: () => number;
  readonly replaced: readonly string[];
  readonly problems: readonly string[];
} {
  const problems: string[] = [];
  let removed = 0;
  const replaced: string[] = [];
  const manager = new MembershipManager({
    diverged: () => expect.fail('the member was stopped'),
    directory: directoryOf('c', members),
    identity: { format: 1, clusterId: 'x', name: 'c', incarnation: 'c2', uid: 7, memberId: 57, founders: [] },
    status: () =>
      ({ id: 57, role: 'follower', leader: 0, applied: 0, commit: 0, conf: nobody, progress: [], ...status }) as never,
    send: () => undefined,
    removed: () => removed++,
    replaced: ({ message }) => void replaced.push(message),
    problem: (_error, { name, reason }) => void problems.push(`${name} ${reason}`),
    now: () => 0,
    supportedLevel: 9,
    servedLevel: 9,
    featureLevel: () => 9,
    raiseLevel: () => undefined,
  });
  return { manager, removals: () => removed, replaced, problems };
}

test('a peer is reported if it is wiped while there is no leader, or has another cluster uid or peer list', () => {
  const members = ['a', 'b'].map((name, i) => ({ id: i + 1, name, url: '', incarnation: `${name}1` }));
  const said = (message: object, status: object = {}): readonly string[] => {
    const { manager, problems } = managerOf(status, members);
    const who = { type: 'who', name: 'a', incarnation: 'a1', state: 'member', uid: 7, names: ['a', 'b', 'c'] };
    manager.onControl(1, { ...who, ...message } as ControlMessage);
    return problems;
  };
  expect(said({})).toEqual([]);
  expect(said({ state: 'empty', incarnation: 'a2' })).toEqual(['a wiped']);
  expect(said({ state: 'empty', incarnation: 'a2' }, { leader: 2 })).toEqual([]);
  // A founder that has not learned of the bootstrap yet.
  expect(said({ state: 'promised' })).toEqual([]);
  expect(said({ uid: 8 })).toEqual(['a other-founding']);
  expect(said({ names: ['a', 'c'] })).toEqual(['a other-list']);
});

test('a restarting member is not reported as wiped, before or after it has read its directory', () => {
  const { manager, problems } = managerOf({}, [{ id: 1, name: 'a', url: '', incarnation: 'a1' }]);
  const stored = new StoredIdentity({ saveIdentity: () => undefined }, console);
  const answer = () => manager.onControl(0, stored.describe(directoryOf('a', [])));
  answer();
  stored.save({ format: 1, clusterId: 'x', name: 'a', incarnation: 'a1', uid: 7, memberId: 1 });
  answer();
  expect(problems).toEqual([]);
  stored.save({ format: 1, clusterId: 'x', name: 'a', incarnation: 'a2' });
  answer();
  expect(problems).toEqual(['a wiped']);
});

test('a removed member keeps running until another voter has also applied the removal', () => {
  const conf = { ...nobody, voters: [1, 2] };
  const { manager, removals } = managerOf({ applied: 60, conf });
  manager.tick();
  expect(removals()).toBe(0);
  manager.onControl(1, description({ members: [voter(1, 'a')], appliedIndex: 59 }));
  expect(removals()).toBe(0);
  manager.onControl(1, description({ members: [voter(1, 'a')], appliedIndex: 60 }));
  expect(removals()).toBe(1);
});

test('a removed member keeps voting while only a learner knows of its removal', () => {
  const { manager, removals } = managerOf({ applied: 60, conf: { ...nobody, voters: [2], learners: [1] } });
  manager.onControl(1, description({ members: [{ ...voter(1, 'a'), voter: false }, voter(2, 'b')], appliedIndex: 60 }));
  expect(removals()).toBe(0);
});

test('a learner treats itself as removed when another learner reports a newer member list without it', () => {
  const { manager, removals } = managerOf({ applied: 58, conf: { ...nobody, voters: [2], learners: [1, 57] } });
  manager.onControl(1, description({ members: [{ ...voter(1, 'a'), voter: false }, voter(2, 'b')], appliedIndex: 60 }));
  expect(removals()).toBe(1);
});

test('a member whose name has a newer id rejoins, but stops if it was removed, or replaced while running', () => {
  const told = (listed: readonly (readonly [number, string])[], leader = 0): readonly [number, number] => {
    const { manager, removals, replaced } = managerOf({ leader });
    manager.tick();
    const members = [voter(1, 'a'), voter(2, 'b'), ...listed.map(([id, name]) => voter(id, name))];
    manager.onControl(1, description({ members, appliedIndex: 90 }));
    return [replaced.length, removals()];
  };
  expect(told([[80, 'c']])).toEqual([1, 0]);
  expect(told([[57, 'c']])).toEqual([0, 0]);
  expect(told([])).toEqual([0, 1]);
  expect(told([[80, 'd']])).toEqual([0, 1]);
  // The list is from another history, and this disk may be the last copy of its own.
  expect(told([[3, 'c']])).toEqual([0, 1]);
  // Another process of its name took its place.
  expect(told([[80, 'c']], 1)).toEqual([0, 1]);
});

test('a new member is not treated as removed by a member that has not applied its join yet', () => {
  const { manager, removals } = managerOf({});
  manager.tick();
  manager.onControl(1, description({ members: [voter(1, 'a'), voter(2, 'b'), voter(3, 'c')], appliedIndex: 50 }));
  expect(removals()).toBe(0);
});

test('a member that has joined by address ignores a member list from before the first membership change', () => {
  const answer = description({ members: [voter(1, 'a')], appliedIndex: 900 }) as never;
  const identity = { format: 1, clusterId: 'x', name: 'c', incarnation: 'c2', uid: 7, memberId: 57 } as const;
  expect(departure(identity, answer, 0, true)).toEqual({ stop: 'now' });
  expect(departure(identity, answer, 115, true)).toBeUndefined();
});
