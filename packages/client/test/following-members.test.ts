import type { MemberReport } from '@coterie/session';
import { describe, expect, it } from 'vitest';
import { AddressBook, advertisedMax } from '../src/address-book.js';
import { FollowPolicy } from '../src/follow-policy.js';
import { World, type Member } from './pool-world.js';

const member = (name: string, voters: readonly string[], more: Partial<Member> = {}): Member => ({
  ...{ name, uid: 1, led: true, voters },
  ...more,
});
const learners = Array.from({ length: 61 }, (_, at) => `l${at}`);

describe('a client that was given one address', () => {
  it('survives the replacement of that member, and of its successors', async () => {
    const world = new World({ m0: member('m0', ['m0']) });
    await world.after(100);
    for (let at = 1; at <= 10; at++) {
      const [old, next] = [`m${at - 1}`, `m${at}`];
      world.report(member(old, [old, next]));
      await world.after(10);
      world.routes[next] = member(next, [next]);
      world.stop();
      expect(await world.after(100)).toEqual([next, 0]);
    }
    world.stop();
    world.dialled.length = 0;
    await world.after(5_000);
    expect(new Set(world.dialled)).toEqual(new Set(['m10', 'm0']));
  });

  it('uses a learner if no voter is reachable', async () => {
    const world = new World({ a: member('a', ['a', 'b', 'c'], { learners }) });
    await world.after(100);
    world.routes['l7'] = member('l7', ['a', 'b', 'c'], { learners, leader: 'b' });
    world.stop();
    expect(await world.after(500)).toEqual(['l7', 0]);
  });

  it('keeps the addresses that a lagging follower does not know yet', async () => {
    const world = new World({ a: member('a', ['a', 'b', 'c']) });
    await world.after(100);
    world.routes['b'] = member('b', ['a', 'b'], { leader: 'a' });
    world.stop();
    expect(await world.after(500)).toEqual(['b', 0]);
    world.routes['c'] = member('c', ['a', 'b', 'c']);
    world.stop();
    expect(await world.after(3_000)).toEqual(['c', 0]);
  });

  it('ignores a refusal at that address after its member was removed', async () => {
    const world = new World({ a: member('a', ['a', 'b']) });
    await world.after(100);
    world.routes['b'] = member('b', ['b']);
    world.stop();
    await world.after(500);
    world.routes['a'] = 'rejects the client';
    world.stop();
    await world.after(500);
    const call = world.pool.link('a get', {}).catch((error: unknown) => error);
    await world.after(2_000);
    expect(await call).toMatchObject({ code: 'ERR_NO_LEADER' });
    world.routes['b'] = member('b', ['b']);
    expect(await world.after(2_000)).toEqual(['b', 0]);
  });

  it('never dials an address that its policy excludes, even the leader’s', async () => {
    const world = new World({ a: member('a', ['a', 'b'], { leader: 'b' }) }, { mayFollow: () => false });
    await world.after(1_000);
    world.stop();
    await world.after(3_000);
    expect(world.dialled).not.toContain('b');
  });

  it('follows replacements while it is idle, without keeping a connection', async () => {
    const world = new World({ m0: member('m0', ['m0']) }, { idleTimeoutMs: 1_000 });
    world.pool.leave('watch');
    expect(await world.after(2_000)).toEqual([undefined, 0]);
    for (let at = 1; at <= 3; at++) {
      const [old, next] = [`m${at - 1}`, `m${at}`];
      world.routes[old] = member(old, [old, next]);
      await world.after(1_500);
      Object.assign(world.routes, { [old]: undefined, [next]: member(next, [next]) });
    }
    expect(world.open.size).toBe(0);
    void world.pool.link('a get', {});
    expect(await world.after(500)).toEqual(['m3', 0]);
    world.pool.close();
    world.dialled.length = 0;
    await world.after(60_000);
    expect(world.dialled).toEqual([]);
  });
});

describe('a client behind a load balancer, which reaches none of 64 advertised addresses', () => {
  const voters = ['a', 'b', 'c'];
  const follower = (name: string): Member => member(name, voters, { learners, leader: 'c' });

  async function connected(): Promise<World> {
    const world = new World({ balancer: follower('a') });
    for (const name of [...voters, ...learners]) world.routes[name] = 'drops packets';
    await world.after(3_000);
    return world;
  }

  it('reconnects through the balancer without waiting for them', async () => {
    const world = await connected();
    world.stop();
    await world.after(600);
    world.routes['balancer'] = follower('b');
    expect(await world.after(900)).toEqual(['b', 0]);
  });

  it('leaves a member without a leader through the balancer', async () => {
    const world = await connected();
    world.routes['balancer'] = follower('b');
    world.report({ ...follower('a'), led: false });
    expect(await world.after(700)).toEqual(['b', 0]);
  });

  it('reports a rejection by the balancer, and lists only a few other failures', async () => {
    const world = await connected();
    world.stop();
    await world.after(20_000);
    const calls = [world.pool.link('a get', {}).catch(String)];
    await world.after(1_100);
    world.routes['balancer'] = 'rejects the client';
    await world.after(2_000);
    calls.push(world.pool.link('a get', {}).catch(String));
    await world.after(1_100);
    expect(await calls[0]).toMatch(/no member answers\. balancer: refused; .* and 56 more$/);
    expect(await calls[1]).toContain('balancer refuses');
  });
});

describe('the address book', () => {
  const reportOf = (name: string, url: string): MemberReport => ({
    name: 'a',
    state: 'ready',
    featureLevel: 9,
    history: null,
    members: [{ name, url, voter: true }],
  });

  it('is bounded even if no report ever comes from a leader', () => {
    const book = new AddressBook(['given']);
    for (let at = 0; at < 1_000; at++) book.learn(reportOf(`m${at}`, `m${at}`), 'given');
    expect(book.all).toHaveLength(advertisedMax + 1);
    expect(book.all).toEqual(expect.arrayContaining(['given', 'm999']));
  });

  it('follows a member to its new address', () => {
    const book = new AddressBook(['a']);
    book.learn(reportOf('b', 'old'), 'a');
    book.answered('old', 'b');
    book.learn(reportOf('b', 'new'), 'a');
    expect(book.addressOf('b')).toBe('new');
  });
});

describe('an advertised address', () => {
  it.each<[given: string, insecure: boolean, advertised: string, followed: boolean]>([
    ['wss://a.example:1', false, 'wss://b.example:1', true],
    ['wss://a.example:1', true, 'ws://b.example:1', false],
    ['wss://127.0.0.1:1', false, 'ws://127.0.0.1:2', false],
    ['wss://a.example:1', false, 'wss://localhost:2', false],
    ['ws://a.example:1', true, 'ws://b.example:1', true],
    ['ws://a.example:1', true, 'ws://127.0.0.1:2', false],
    ['ws://localhost:1', false, 'ws://127.0.0.1:2', true],
    ['ws://localhost:1', false, 'ws://b.example:1', false],
    ['ws://localhost:1', false, 'wss://b.example:1', true],
    ['ws://localhost:1', true, 'http://localhost:2', false],
    ['ws://localhost:1', true, '', false],
  ])('given %s (insecure: %s), %s is followed: %s', (given, insecure, advertised, followed) => {
    const policy = new FollowPolicy([given], insecure);
    if (!given.includes('example')) policy.connectedLocally();
    expect(policy.allows(advertised)).toBe(followed);
  });
});
