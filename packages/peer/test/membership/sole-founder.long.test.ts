import { renameSync } from 'node:fs';
import { describe, expect, test } from 'vitest';
import { GrowingCluster, roster, untilProblem, untilRoster } from './growing-cluster.js';

const remedy = expect.stringMatching(/Restart 'a' with its data and cluster\.join/) as unknown;

describe.concurrent('a member on disk that lists only itself', { timeout: 90_000 }, () => {
  test('refuses every way to a second voter until it has cluster.join, but admits learners', async () => {
    await using cluster = new GrowingCluster();
    const a = (await cluster.found(['a']))[0]!;
    await a.put('k', 'v');
    const b = await cluster.start('b', ['a']);
    await expect(b.ready({ timeoutMs: 30_000 })).rejects.toMatchObject({ code: 'ERR_NO_LEADER', message: remedy });
    const refusal = { code: 'ERR_CONFLICT', outcome: 'not-applied', message: remedy };
    await expect(a.members.add('c', await cluster.url('c'))).rejects.toMatchObject(refusal);
    await a.members.add('y', await cluster.url('y'), { learner: true });
    const [x] = await Promise.all([cluster.join('x', ['a'], { learner: true }), cluster.join('y', ['a'])]);
    for (const name of ['x', 'y']) await expect(x.members.promote(name)).rejects.toMatchObject(refusal);
    expect(roster(a)).toBe('a x? y?');

    await a.close();
    const again = await cluster.join('a', ['b']);
    await untilRoster(again, 'a b x? y?');
    await again.members.promote('x');
    expect((await b.get('k'))?.value).toBe('v');
  });

  test('still replaces a voter of a cluster that has grown, and warns', async () => {
    await using cluster = new GrowingCluster();
    const a = await withoutJoin(cluster);
    await untilProblem(a, /^no-join .*cluster\.join/);
    if (a.status().role !== 'leader') await a.transferLeadership({ to: 'a' });
    await cluster.peers.get('c')!.close();
    cluster.wipe('c');
    await cluster.join('c', ['a']);
    await untilRoster(a, 'a b c');
  });
});

/** A cluster of three whose founder has dropped `cluster.join` again. */
async function withoutJoin(cluster: GrowingCluster) {
  const first = await cluster.foundToGrow('a');
  await Promise.all([cluster.join('b', ['a']), cluster.join('c', ['a'])]);
  await first.put('k', 'grown');
  await first.close();
  return (await cluster.found(['a']))[0]!;
}

describe.concurrent('the second cluster of a wiped founder', { timeout: 90_000 }, () => {
  test('runs beside a member without a leader, and stops once the first cluster has one', async () => {
    await using cluster = new GrowingCluster();
    await withoutJoin(cluster);
    await Promise.all([...cluster.peers.values()].map((peer) => peer.close()));
    cluster.wipe('a');
    const second = (await cluster.found(['a']))[0]!;
    const b = await cluster.start('b', ['a']);
    await untilProblem(second, /^other-founding .*move its data directory aside/);
    // The answer to its question has arrived too by the time that the caller has seen it.
    await untilProblem(b, /^other-founding/);
    await second.put('k', 'second');

    await cluster.join('c', ['b']);
    const message = expect.stringContaining('data directory aside') as unknown;
    expect(await second.closed).toMatchObject({ reason: 'failed', error: { code: 'ERR_DATA_DIR_MISMATCH', message } });
    await second.close();
    renameSync(cluster.dir('a'), cluster.dir('aside'));
    expect((await (await cluster.join('a', ['b'])).get('k'))?.value).toBe('grown');
  });

  test('is not joined by a peer whose addresses lead to both clusters', async () => {
    await using cluster = new GrowingCluster();
    await cluster.found(['a', 'b']);
    await cluster.found(['z']);
    await untilProblem(await cluster.start('d', ['z', 'b'], { learner: true }), /^other-founding/);
  });
});
