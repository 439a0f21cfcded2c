import { describe, expect, test } from 'vitest';
import { until } from '../integrity/small-cluster.js';
import { GrowingCluster, roster, untilProblem, untilRoster } from './growing-cluster.js';

describe.concurrent('membership changes', { timeout: 90_000 }, () => {
  test('data survives as a solo peer grows to three members, which one new member then replaces', async () => {
    await using cluster = new GrowingCluster();
    const solo = await cluster.open('a', { cluster: { solo: true } });
    await solo.put('k', 'first');
    await expect(solo.members.add('b', 'ws://127.0.0.1:1')).rejects.toMatchObject({ argument: 'cluster.solo' });
    await solo.close();
    const a = await cluster.join('a', ['a', 'b', 'c']);
    cluster.warnings.length = 0;
    const [b, c] = await Promise.all([cluster.join('b', ['a']), cluster.join('c', ['a'])]);
    await untilRoster(a, 'a b c');
    expect((await c.get('k'))?.value).toBe('first');
    expect(cluster.warnings).toEqual([]);

    await a.leave();
    expect(await a.closed).toEqual({ reason: 'left' });
    const d = await cluster.join('d', ['a', 'c']);
    await d.members.remove('b');
    expect(await b.closed).toMatchObject({ reason: 'removed', error: { code: 'ERR_REMOVED' } });
    await c.members.remove('c');
    await expect(c.put('k', 'late')).rejects.toMatchObject({ code: 'ERR_REMOVED' });
    await d.put('k', 'last');
    await expect(d.leave()).rejects.toMatchObject({
      code: 'ERR_CONFLICT',
      message: expect.stringMatching(/last voter/),
    });
    expect(await d.members.list()).toMatchObject([{ name: 'd', role: 'leader', healthy: true, lag: 0 }]);
    await d.close();
    const again = await cluster.join('d', ['a']);
    expect((await again.get('k'))?.value).toBe('last');
  });

  test('a demoted member stays a learner until promoted; demote, promote and remove are idempotent', async () => {
    await using cluster = new GrowingCluster();
    const peers = await cluster.found(['a', 'b', 'c']);
    const leader = cluster.peers.get(peers[0]!.status().leader!)!;
    const other = peers.find((peer) => peer !== leader)!;
    for (const caller of [other, leader]) await caller.members.demote(leader.name);
    await leader.put('k', 'v');
    await leader.close();
    cluster.wipe(leader.name);
    const [back] = await cluster.found(['a', 'b', 'c'], [leader.name]);
    expect(back!.status().role).toBe('learner');
    const members = await back!.members.list();
    expect(members.map(({ role }) => role).sort()).toEqual(['leader', 'learner', 'voter']);
    expect(members.map(({ lag }) => typeof lag)).toEqual(['number', 'number', 'number']);
    for (const caller of [back!, other]) await caller.members.promote(leader.name);
    expect(roster(other)).toBe('a b c');
    for (const caller of [other, other]) await caller.members.remove(leader.name);
    await expect(other.members.promote(leader.name)).rejects.toMatchObject({ code: 'ERR_INVALID_ARGUMENT' });
  });

  test('learners serve reads, writes and watches, and keep no connections to each other', async () => {
    await using cluster = new GrowingCluster();
    const a = await cluster.foundToGrow('a');
    const [x, y] = await Promise.all(
      ['x', 'y'].map((name) => cluster.join(name, ['a'], { learner: true, zone: name })),
    );
    const watch = x!.watch('k')[Symbol.asyncIterator]();
    await y!.put('k', 'v');
    expect((await watch.next()).done).toBe(false);
    await watch.return?.();
    expect(await x!.members.list()).toEqual(
      expect.arrayContaining([expect.objectContaining({ name: 'y', role: 'learner', healthy: true, zone: 'y' })]),
    );
    await y!.close();
    await until('y is down', () => x!.status().members.some(({ name, healthy }) => name === 'y' && !healthy));
    await untilProblem(a, /^refused .*members\.remove/);
    expect(x!.status().problems).toBeUndefined();
    await expect(x!.members.promote('y')).rejects.toMatchObject({
      code: 'ERR_CONFLICT',
      message: expect.stringMatching(/does not respond/),
    });
    expect(roster(a)).toBe('a x? y?');
  });

  test('a removal or leave() that would lose the quorum is refused, even right after a voter stops', async () => {
    await using cluster = new GrowingCluster();
    const [a, , c] = await cluster.found(['a', 'b', 'c']);
    await a!.members.remove('never-there');
    await c!.close();
    const refusal = {
      code: 'ERR_CONFLICT',
      outcome: 'not-applied',
      message: expect.stringMatching(/lose its quorum.*'c'/),
    };
    await expect(a!.members.remove('b')).rejects.toMatchObject(refusal);
    await expect(a!.leave()).rejects.toMatchObject(refusal);
    await a!.members.remove('c');
    await a!.put('k', 'v');

    // It learns of its removal without a link, and remembers it without any other member.
    for (const others of ['running', 'stopped']) {
      if (others === 'stopped') await Promise.all([...cluster.peers.values()].map((peer) => peer.close()));
      const back = await cluster.open('c', { cluster: { peers: await cluster.list(['a', 'b', 'c']) } });
      await expect(back.ready()).rejects.toMatchObject({ code: 'ERR_REMOVED' });
      await back.close();
    }
    const [again] = await cluster.found(['a', 'b', 'c'], ['a', 'b']);
    expect(roster(again!)).toBe('a b');
    expect(again!.status().problems?.map(({ name }) => name) ?? []).not.toContain('c');
  });

  test('members.add refuses a bad address or name, and the added peer joins with the full peer list', async () => {
    await using cluster = new GrowingCluster({
      clients: { billing: { secret: 's'.repeat(16), manage: true } },
      cluster: { secret: 'c'.repeat(16) },
    });
    const [b] = await cluster.found(['b', 'c']);
    for (const url of ['nonsense', 'http://127.0.0.1:1', 'ws://10.0.0.1:1', 'ws://u:p@127.0.0.1:1', 'ws://127.0.0.1:0'])
      await expect(b!.members.add('a', url)).rejects.toMatchObject({ code: 'ERR_INVALID_ARGUMENT', argument: 'url' });
    const url = await cluster.url('a');
    await expect(b!.members.add('a', await cluster.url('c'))).rejects.toMatchObject({ code: 'ERR_CONFLICT' });
    await expect(b!.members.add('c', url)).rejects.toMatchObject({ code: 'ERR_CONFLICT' });
    await expect(b!.members.add('billing', url)).rejects.toMatchObject({
      message: expect.stringMatching(/name of a client/),
    });
    await Promise.all([b!.members.add('a', url), b!.members.add('a', url)]);
    expect((await b!.members.list()).at(-1)).toMatchObject({ name: 'a', url, healthy: false, joining: true });
    await expect(b!.members.promote('a')).rejects.toMatchObject({ message: expect.stringMatching(/has not started/) });
    // Its position in this list is the link id of b.
    const [a] = await cluster.found(['a', 'b', 'c'], ['a']);
    expect(roster(a!)).toBe('a b c');
    await b!.members.add('a', url);
  });

  test('a member is reached at a new address after members.update, or after it advertises one', async () => {
    await using cluster = new GrowingCluster();
    const [a, b] = await cluster.found(['a', 'b']);
    const c = await cluster.join('c', ['b']);
    const isAt = (name: string, url: string) => (): boolean =>
      a!.status().members.some((member) => member.name === name && member.url === url && member.healthy);
    await b!.members.update('c', { url: await cluster.url('second') });
    await c.close();
    const second = await cluster.join('c', ['a'], { dataDir: cluster.dir('c') }, 'second');
    await until('c is at its second address', isAt('c', await cluster.url('second')));
    await second.close();
    await cluster.join('c', ['a'], { dataDir: cluster.dir('c') }, 'third');
    await until('c is at its third address', isAt('c', await cluster.url('third')));

    // The list of a still has the first address of b.
    await b!.close();
    const peers = { a: await cluster.url('a'), b: await cluster.url('fourth') };
    await cluster.open('b', { dataDir: cluster.dir('b'), cluster: { peers } }, 'fourth');
    await until('b is at its new address', isAt('b', peers.b));
  });
});
