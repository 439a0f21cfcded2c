import { CoterieError } from '@coterie/errors';
import type { LinkFault, LinkFaultReason } from '@coterie/raft';
import { describe, expect, test } from 'vitest';
import { LinkDirectory } from '../../src/network/link-directory.js';
import { PeerProblems } from '../../src/network/peer-problems.js';

function desk(peers: Record<string, string> = { a: 'ws://h:1', b: 'ws://h:2', c: 'ws://h:3' }) {
  const world = { nowMs: 0, warned: [] as string[], recorded: undefined as string | undefined };
  const none = (): void => undefined;
  const warn = (fields: object): number => world.warned.push((fields as { problem: string }).problem);
  const logger = { debug: none, info: none, warn, error: none };
  const context = { directory: new LinkDirectory('a', peers), recordedUrl: () => world.recorded };
  return { world, directory: context.directory, problems: new PeerProblems(context, logger, () => world.nowMs, 3000) };
}

const refused: LinkFault = { reason: 'refused', detail: 'nothing listens there' };
const silent: LinkFault = { reason: 'no-answer', detail: 'no answer' };

describe('the log of peer problems', () => {
  test('has each reason once while a link flaps, and again after a long healthy period', () => {
    const { world, problems } = desk();
    for (let i = 0; i < 20; i++) {
      problems.link(2, i % 2 === 0 ? refused : silent);
      problems.link(2, undefined);
      world.nowMs += 500;
    }
    expect(world.warned).toHaveLength(2);
    world.nowMs += 60_000;
    problems.link(2, refused);
    expect(world.warned).toHaveLength(3);
  });

  test('has at most eight warnings about one peer, even if their details differ each time', () => {
    const { world, problems } = desk();
    for (let i = 0; i < 1000; i++) problems.link(2, { reason: 'other-cluster', detail: `of the cluster ${i}` });
    expect(world.warned).toHaveLength(8);
    expect(problems.list()).toHaveLength(1);
  });
});

test('warnings about a discovered founder wait for a grace period, and never mention cluster.peers', () => {
  const { world, problems, directory } = desk({});
  const founders = ['a', 'b'].map((name, i) => ({ name, url: `ws://${name}:1`, incarnation: name, link: 100 + i }));
  directory.enter({ memberId: 1, founders });
  problems.sync();
  problems.link(101, { reason: 'other-list', detail: 'it does not list this peer' });
  expect(world.warned).toEqual([]);
  world.nowMs = 3000;
  problems.tick();
  expect(world.warned).toEqual([expect.stringContaining('does not know this peer as a member')]);
  for (const reason of ['refused', 'unresolved', 'one-way', 'misdirected'] as const)
    problems.link(101, { reason, detail: reason });
  expect(world.warned).toHaveLength(5);
  expect(world.warned.join()).not.toContain('cluster.peers');
});

describe('a new member that has not learned of its admission', () => {
  const unlisted: LinkFault = { reason: 'other-list', detail: 'it does not list this peer' };

  /** The second of the first warning, given the link's state at some seconds. */
  function warnsAt(states: Record<number, LinkFault | undefined>, voter = false): number | undefined {
    const { world, problems, directory } = desk({});
    const a = { id: 1, name: 'a', url: 'ws://a:1', incarnation: 'a', link: 100, voter: true };
    const b = { id: 2, name: 'b', url: 'ws://b:1', incarnation: 'b', link: 101, voter };
    directory.enter({ memberId: 1, founders: [a], book: { version: 1, members: [a, b], retired: [] } });
    problems.sync();
    for (let second = 0; second < 60; second++) {
      world.nowMs = second * 1000;
      if (second in states) problems.link(b.link, states[second]);
      problems.tick();
      if (world.warned.length > 0) return second;
    }
    return undefined;
  }

  test('causes no warning during a slow join', () => {
    expect(warnsAt({ 0: unlisted, 20: undefined })).toBeUndefined();
    expect(warnsAt({ 5: unlisted, 20: undefined })).toBeUndefined();
  });

  test('causes a warning if it has still not learned of it after 30 s', () => {
    expect(warnsAt({ 0: unlisted })).toBe(30);
  });

  test('does not extend its 30 s grace period to a voter, a wiped member or a wrong address', () => {
    expect(warnsAt({ 0: unlisted }, true)).toBe(3);
    expect(warnsAt({ 0: undefined, 5: unlisted })).toBe(5);
    expect(warnsAt({ 0: { reason: 'misdirected', detail: 'another peer' } })).toBe(3);
    expect(warnsAt({ 0: unlisted, 5: refused })).toBe(5);
  });
});

test('an expiring certificate is logged as due for renewal, not as a connection failure', () => {
  const texts: (string | undefined)[] = [];
  const none = (): void => undefined;
  const logger = { debug: none, info: none, warn: (_: object, text?: string) => void texts.push(text), error: none };
  const context = { directory: new LinkDirectory('a', { a: 'ws://h:1' }), url: 'ws://h:1', recordedUrl: none };
  const problems = new PeerProblems(context as never, logger, () => 0, 3000);
  problems.link(1, { reason: 'certificate', detail: 'its certificate expires on 2027-01-01' });
  expect(texts).toEqual(['a certificate must be renewed']);
});

test("a problem found in a peer's messages is listed despite a healthy link, and later expires", () => {
  const { world, problems } = desk();
  problems.link(2, undefined);
  const error = new CoterieError('ERR_NO_LEADER', { message: 'it was founded anew' });
  problems.report({ name: 'b', reason: 'other-founding' }, error);
  const before = problems.version;
  expect(problems.list()).toEqual([
    { name: 'b', url: 'ws://h:2', reason: 'other-founding', message: 'it was founded anew' },
  ]);
  world.nowMs = 3000;
  problems.tick();
  expect([problems.list(), problems.version > before]).toEqual([[], true]);
});

test('without link states from the transport, reachability follows received messages and lost connections', () => {
  const { problems } = desk();
  expect([problems.reached(2), problems.list()]).toEqual([false, []]);
  problems.heard(2);
  expect(problems.reached(2)).toBe(true);
  problems.unreachable(2, 'overflow');
  expect(problems.reached(2)).toBe(true);
  problems.unreachable(2, 'lost');
  expect([problems.reached(2), problems.list()[0]?.reason]).toEqual([false, 'unreachable']);
  problems.heard(2);
  expect([problems.reached(2), problems.list()]).toEqual([true, []]);
});

describe('the message of a peer problem', () => {
  const cures: readonly [LinkFaultReason, RegExp, Partial<LinkFault>?][] = [
    ['refused', /start 'b'.*cluster\.peers.*listen\.host/],
    ['refused', /'b' is up and connects from 10\.0\.0\.7: correct its address/, { callsFrom: '10.0.0.7' }],
    ['unresolved', /correct the host of 'b' in cluster\.peers/],
    ['no-answer', /firewall/],
    ['http', /listen\.path/, { status: 404 }],
    ['http', /cluster\.secret.*cluster\.insecure/, { status: 403 }],
    ['foreign', /wss:\/\//],
    ['tls', /listen\.tls\.caFile.*ws:\/\//],
    ['other-version', /builds/],
    ['other-cluster', /cluster\.id/],
    ['other-list', /here a, b, c/],
    ['other-list', /lists a, \?, b and perhaps more, but this peer's lists a, b, c/, { ids: { peer: 3, self: 1 } }],
    ['other-list', /here a, b, c/, { ids: { peer: 2 ** 40, self: 1 } }],
    ['misdirected', /here a: ws:\/\/h:1, b: ws:\/\/h:2, c: ws:\/\/h:3/],
    ['not-admitted', /cluster\.secret/],
    ['name-taken', /was its data directory copied/],
    ['one-way', /cluster\.peers of 'b' must list 'a'.*ws:\/\/h:1/],
    ['not-listening', /listen\(\)/],
    ['dropped', /log of 'b'/],
  ];
  test.each(cures)("names the remedy for the reason '%s', matching %s", (reason, cure, more) => {
    const { problems } = desk();
    problems.link(2, { reason, detail: 'it is so', ...more });
    expect(problems.list()[0]?.message).toMatch(cure);
  });

  test('names the address at which the peer joined, if its host differs', () => {
    const { world, problems } = desk();
    problems.link(2, refused);
    world.recorded = 'ws://old:2';
    expect(problems.list()[0]?.message).toContain('ws://old:2');
    // The same host and port, with TLS enabled since.
    world.recorded = 'wss://h:2';
    expect(problems.list()[0]?.message).not.toContain('wss:');
  });
});

test("without link states from the transport, a moved peer's traffic does not hide failing dials", () => {
  const { world, problems } = desk();
  problems.unreachable(2, 'refused');
  problems.heard(2);
  expect(problems.list()).toEqual([]);
  expect(problems.dialFaultOf(2)).toBe('unreachable');
  world.nowMs += 3000;
  expect(problems.dialFaultOf(2)).toBeUndefined();
});

test("a peer clears its 'lost its quorum' problem as soon as it has joined", () => {
  const { problems } = desk();
  problems.report({ name: 'a', reason: 'wiped' }, new CoterieError('ERR_NO_LEADER', { message: 'lost its quorum' }));
  problems.joined();
  expect(problems.list()).toEqual([]);
});

test.each(['disk', 'loop', 'link'] as const)(
  "a peer's slow '%s' is shown as a problem only once showWaits() reports harm, and later expires",
  (part) => {
    const { world, problems } = desk();
    problems.waited('b', part, 499);
    problems.showWaits();
    expect(problems.describe()).toMatch(/sees no problem/);
    for (const ms of [700, 1700, 600]) problems.waited('b', part, ms);
    problems.waited('b', part === 'disk' ? 'loop' : 'disk', 1400);
    expect([problems.shown(), world.warned]).toEqual([[], []]);
    expect(problems.describe()).toMatch(new RegExp(`; 'b': (?=.*${part}).* at least 1500 ms[^.]*$`));
    problems.showWaits();
    problems.waited('b', part, 2000);
    problems.showWaits();
    expect(problems.shown()).toMatchObject([
      { name: 'b', reason: 'no-answer', message: expect.stringContaining('2000 ms') },
    ]);
    // The membership protocol must not take it for absent.
    expect([problems.list(), problems.faultOf(2), world.warned.length]).toEqual([[], undefined, 1]);
    problems.link(2, refused);
    expect(problems.shown()).toMatchObject([{ reason: 'refused' }]);
    problems.link(2, undefined);
    world.nowMs = 15_000;
    problems.tick();
    expect([problems.shown(), problems.describeWaits()]).toEqual([[], '']);
  },
);

test('a silent server causes the advice to correct the address only if the peer never responded there', () => {
  const { problems } = desk();
  problems.link(2, undefined);
  for (const id of [2, 3]) problems.link(id, { reason: 'foreign', detail: 'silent', silentMs: 2000 });
  expect(problems.list().map(({ message }) => message.includes('correct the address'))).toEqual([false, true]);
  expect(problems.list()[1]!.message).toContain('may be starting or overloaded');
});
