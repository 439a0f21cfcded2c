import { describe, expect, it } from 'vitest';
import { replaceAfterMs, strayAfterMs } from '../src/replacement-check.js';
import { World, type Member } from './pool-world.js';

const a: Member = { name: 'a', uid: 1, led: true };
const restoredUid = 2 ** 48;

describe('behind one load-balancer address', () => {
  it('a client that reaches a restored copy stays with its own cluster while that has a leader', async () => {
    const own = { ...a, voters: ['a'] };
    const world = new World({ balancer: own });
    await world.after(100);
    world.stop();
    world.routes['balancer'] = [own, { ...own, uid: restoredUid }];
    expect(await world.after(2_000)).toEqual(['a', 0]);
    expect(world.open.size).toBe(1);
  });

  it('a client dials until it reaches a member that has a leader, and keeps no other connection', async () => {
    const world = new World({ balancer: a });
    await world.after(100);
    world.routes['balancer'] = { ...a, led: false };
    world.report({ ...a, led: false });
    expect(await world.after(2_000)).toEqual(['a', 0]);
    expect(world.open.size).toBe(1);
    world.routes['balancer'] = { ...a, name: 'b' };
    expect(await world.after(2_000)).toEqual(['b', 0]);
    expect(world.open.size).toBe(1);
  });
});

describe('a member with a different cluster history', () => {
  it.each<[string, Member, readonly [string | undefined, number]]>([
    ['is followed if it was restored', { name: 'b', uid: restoredUid, led: true }, ['b', 1]],
    ['is not followed if it was bootstrapped', { name: 'b', uid: 2, led: true }, [undefined, 0]],
    ['is not used without a leader', { name: 'b', uid: restoredUid, led: false }, [undefined, 0]],
    ['is not used before it has joined', { name: 'b', uid: null, led: false }, [undefined, 0]],
  ])('%s', async (_, other, expected) => {
    const world = new World({ a, b: other });
    expect(await world.after(100)).toEqual(['a', 0]);
    world.stop();
    expect(await world.after(6_000)).toEqual(expected);
  });

  it('replaces a member that was left running without a quorum, and the old connection is closed', async () => {
    const world = new World({ a: { ...a, led: false }, b: { name: 'b', uid: restoredUid, led: true } });
    expect(await world.after(replaceAfterMs - 100)).toEqual(['a', 0]);
    expect(await world.after(3_000)).toEqual(['b', 1]);
    expect(world.open.size).toBe(1);
  });

  it('is never used again once the client has switched away from it', async () => {
    const world = new World({ a, b: { name: 'b', uid: restoredUid, led: true } });
    await world.after(100);
    world.stop();
    expect(await world.after(6_000)).toEqual(['b', 1]);
    world.routes['a'] = a;
    world.stop();
    await world.after(10);
    const call = world.pool.link('a get', {}).catch((error: unknown) => String(error));
    expect(await world.after(120_000)).toEqual([undefined, 1]);
    expect(await call).toContain('a: it belongs to a cluster (uid 1) that was replaced');
  });

  it('is noticed on an open connection', async () => {
    const world = new World({ a });
    await world.after(100);
    world.routes['a'] = { ...a, uid: restoredUid };
    world.report({ ...a, uid: null, led: false });
    expect(await world.after(6_000)).toEqual(['a', 1]);
  });

  it('is followed at once if it has replaced every voter in place', async () => {
    const world = new World({ a: { ...a, voters: ['a'] } });
    await world.after(100);
    world.stop();
    world.routes['a'] = { ...a, uid: 2, voters: ['a'] };
    expect(await world.after(300)).toEqual(['a', 1]);
  });

  it('is followed at an advertised address, but only under the advertised name', async () => {
    const world = new World({ a: { ...a, voters: ['a', 'b'] } });
    await world.after(100);
    world.stop();
    world.routes['b'] = { name: 'x', uid: restoredUid, led: true };
    expect(await world.after(10_000)).toEqual([undefined, 0]);
    world.routes['b'] = { name: 'b', uid: restoredUid, led: true };
    expect(await world.after(3_000)).toEqual(['b', 1]);
  });
});

describe('a wiped founder that has bootstrapped a cluster of its own', () => {
  const voters = ['a', 'b', 'c'];
  const stray: Member = { name: 'a', uid: 2, led: true, voters: ['a'] };
  const own = (name: string, led: boolean): Member => ({ name, uid: 1, led, voters });

  async function afterWipe(others: World['routes'], more: Partial<Member> = {}): Promise<World> {
    const world = new World({ a: { ...own('a', true), ...more } });
    await world.after(100);
    world.stop();
    Object.assign(world.routes, { a: stray }, others);
    return world;
  }

  it('is skipped in favor of a member at an advertised address', async () => {
    const world = await afterWipe({ c: own('c', true) });
    expect(await world.after(500)).toEqual(['c', 0]);
  });

  it('is not followed during an election of any length, while a majority is running', async () => {
    const world = await afterWipe({ b: own('b', false), c: own('c', false) });
    expect((await world.after(30_000))[1]).toBe(0);
  });

  it('is never followed, and calls name it as the cause until the cluster returns', async () => {
    const world = await afterWipe({});
    expect(await world.after(2 * strayAfterMs)).toEqual([undefined, 0]);
    const call = world.pool.link('a get', {}).catch((error: unknown) => error);
    await world.after(2_000);
    expect(await call).toMatchObject({ code: 'ERR_NO_LEADER', retryable: true });
    expect(String(await call)).toContain('a: it belongs to another cluster (uid 2) that was bootstrapped again');
    world.routes['b'] = own('b', true);
    expect(await world.after(10_000)).toEqual(['b', 0]);
  });

  it('is not followed if a voter with a disk has joined the in-memory members', async () => {
    const world = await afterWipe({ b: own('b', true) }, { inMemory: true });
    expect(await world.after(1_000)).toEqual(['b', 0]);
    world.stop();
    expect(await world.after(2 * strayAfterMs)).toEqual([undefined, 0]);
  });

  it('replaces an in-memory cluster, but only after a long wait if a minority of it is still running', async () => {
    const world = await afterWipe({ b: { ...own('b', false), inMemory: true } }, { inMemory: true });
    expect(await world.after(strayAfterMs - 500)).toEqual(['b', 0]);
    expect(await world.after(4_000)).toEqual(['a', 1]);
  });

  it('is not followed during a restart of the other members', async () => {
    const world = await afterWipe({});
    await world.after(2_000);
    world.routes['b'] = own('b', true);
    expect(await world.after(10_000)).toEqual(['b', 0]);
  });

  it('is not followed from a partitioned member while another member has a leader', async () => {
    const world = await afterWipe({ b: own('b', false) });
    expect(await world.after(1_000)).toEqual(['b', 0]);
    // The pool itself reaches c only after the stray.
    world.routes['c'] = { ...own('c', true), dialMs: 1_900 };
    world.routes['b'] = undefined;
    await world.after(1_000);
    expect(await world.after(10_000)).toEqual(['c', 0]);
  });

  it('is not followed behind a load balancer that also leads to members with a leader', async () => {
    const world = new World({ balancer: own('b', true) });
    await world.after(100);
    world.stop();
    await world.after(2 * replaceAfterMs);
    world.routes['balancer'] = [stray, stray, own('c', true)];
    expect(await world.after(20_000)).toEqual(['c', 0]);
  });
});
