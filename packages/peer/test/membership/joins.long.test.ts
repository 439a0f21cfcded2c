import { cpSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { describe, expect, test } from 'vitest';
import { recoverCluster, type Peer, type PeerOptions } from '../../src/index.js';
import { until } from '../integrity/small-cluster.js';
import { GrowingCluster, roster, untilProblem, untilRoster } from './growing-cluster.js';

/** The options for a certificate that names only its peer, not a host. */
function certified(name: string): Pick<PeerOptions, 'listen'> {
  const file = (each: string): string =>
    fileURLToPath(new URL(`../../../transport-ws/test/fixtures/${each}`, import.meta.url));
  return {
    listen: { port: 0, tls: { certFile: file(`${name}.crt`), keyFile: file(`${name}.key`), caFile: file('ca.crt') } },
  };
}

// One at a time: on a busy machine, several clusters in one event loop miss their join and close timeouts.
describe('joins', { timeout: 90_000 }, () => {
  test('an empty peer with cluster.join never bootstraps, even if all peers of its list are up', async () => {
    await using cluster = new GrowingCluster();
    const peers = await cluster.list(['a', 'b']);
    const both = await Promise.all([
      cluster.open('a', { cluster: { peers } }),
      cluster.start('b', ['a'], { cluster: { peers } }),
    ]);
    await untilProblem(both[1], /never bootstraps/);
    await expect(both[0].ready({ timeoutMs: 1500 })).rejects.toMatchObject({ code: 'ERR_NO_LEADER' });
  });

  test('a joining member never lists the members without itself or the others', async () => {
    await using cluster = new GrowingCluster();
    const [, , c] = await cluster.found(['a', 'b', 'c']);
    await c!.close();
    cluster.wipe('c');
    for (const name of ['c', 'd']) {
      const joiner = await cluster.start(name, ['a']);
      const names = (await joiner.members.list({ timeoutMs: 60_000 })).map((member) => member.name);
      expect(names).toEqual(expect.arrayContaining(['a', 'b', name]));
      await joiner.ready();
    }
  });

  test('a founder or a restarted member never lists the members of the past, even without a leader', async () => {
    await using cluster = new GrowingCluster();
    const peers = await cluster.list(['a', 'b', 'c']);
    const open = (name: string) => cluster.open(name, { cluster: { peers } });
    const listOf = async (peer: Peer) => (await peer.members.list()).map(({ name }) => name).join();
    const founders = await Promise.all(['a', 'b', 'c'].map(open));
    expect(await Promise.all(founders.map(listOf))).toEqual(['a,b,c', 'a,b,c', 'a,b,c']);
    await Promise.all(founders.map((peer) => peer.ready()));
    const a = founders[0]!;
    await cluster.join('d', ['a'], { learner: true });
    await a.members.remove('d');
    const e = await cluster.join('e', ['a'], { learner: true });
    await a.put('key', 'value');
    await Promise.all([...founders, e].map((peer) => peer.close()));
    for (let restart = 0; restart < 3; restart++) {
      await using restarted = await open('a');
      expect(await listOf(restarted)).toBe('a,b,c,e');
    }
  });

  test('a second process with the name of a live member waits, and replaces it only once it is down', async () => {
    await using cluster = new GrowingCluster();
    const [a, , c] = await cluster.found(['a', 'b', 'c']);
    const twin = await cluster.start('c', ['a'], {}, 'twin');
    await untilProblem(twin, /a member named 'c' is running/);
    await a!.transferLeadership();
    await expect(twin.ready({ timeoutMs: 4000 })).rejects.toMatchObject({ code: 'ERR_NO_LEADER' });
    await c!.put('k', 'v');
    expect(roster(c!)).toBe('a b c');
    await c!.close();
    await twin.ready();
    await untilRoster(a!, 'a b c');
    expect(a!.status().members.at(-1)).toMatchObject({ name: 'c', url: await cluster.url('twin') });
  });

  test('a join with an unreachable address blocks no other, is dropped, and succeeds once corrected', async () => {
    await using cluster = new GrowingCluster({ limits: { joinTimeoutMs: 6000 } });
    const a = await cluster.foundToGrow('a');
    const stuck = await cluster.start('x', ['a'], { advertise: await cluster.url('nowhere') });
    await untilRoster(a, 'a x?');
    await cluster.join('b', ['a']);
    await stuck.close();
    await untilRoster(a, 'a b');
    const x = await cluster.join('x', ['a']);
    expect(roster(x)).toBe('a b x');
  });

  test('a member that was down while all others were replaced catches up, also from a rolled-back disk', async () => {
    await using cluster = new GrowingCluster({ limits: { trailingEntries: 1, checkpointBytes: 4096 } });
    const a = await cluster.foundToGrow('a');
    await (await cluster.join('x', ['a'], { learner: true })).close();
    const [b] = await Promise.all([cluster.join('b', ['a']), cluster.join('c', ['a'])]);
    await a.leave();
    for (let at = 0; at < 20; at++) await b.put(`k${at}`, 'v'.repeat(1000));
    const x = await cluster.join('x', ['a']);
    expect([roster(x), (await x.get('k19'))?.value.length]).toEqual(['b c x?', 1000]);

    await x.close();
    cpSync(cluster.dir('x'), cluster.dir('copy'), { recursive: true });
    const later = await cluster.join('x', ['a']);
    for (let at = 0; at < 5; at++) await later.put('k', 'later');
    await until('the leader knows what x has', async () => (await b.members.list()).every(({ lag }) => lag === 0));
    await later.close();
    const rolledBack = await cluster.join('x', ['a'], { dataDir: cluster.dir('copy'), learner: true });
    expect([roster(rolledBack), (await rolledBack.get('k'))?.value]).toEqual(['b c x?', 'later']);
    expect(cluster.warnings.join()).toContain('older than what it has acknowledged');

    // Its only join address is gone, so it depends on the leader's call.
    await rolledBack.close();
    cluster.wipe('x');
    expect(roster(await cluster.join('x', ['a'], { learner: true }))).toBe('b c x?');
  });

  test('a peer fails with ERR_CORRUPT on a diverged copy of its disk from before the cluster grew', async () => {
    await using cluster = new GrowingCluster();
    await (await cluster.found(['a']))[0]!.close();
    cpSync(cluster.dir('a'), cluster.dir('copy'), { recursive: true });
    const a = await cluster.foundToGrow('a');
    await Promise.all([cluster.join('b', ['a']), cluster.join('c', ['a'])]);
    await a.close();
    // Without a write of its own, the copy's log can be a prefix of the cluster's, and it then simply catches up.
    const unreached = await cluster.open('a', { cluster: { peers: { a: await cluster.url('copy') } } }, 'copy');
    await unreached.put('only', 'in the copy');
    await unreached.close();
    const old = await cluster.open('a', {
      dataDir: cluster.dir('copy'),
      cluster: { peers: await cluster.list(['a']) },
    });
    expect(await old.closed).toMatchObject({ reason: 'failed', error: { code: 'ERR_CORRUPT' } });
  });

  test('after a forced recovery of a member that joined later, a wiped peer can join it', async () => {
    await using cluster = new GrowingCluster();
    const a = await cluster.foundToGrow('a');
    const b = await cluster.join('b', ['a']);
    await b.put('k', 'v');
    await Promise.all([a.close(), b.close()]);
    await expect(cluster.open('b', { cluster: { solo: true } })).rejects.toMatchObject({
      code: 'ERR_DATA_DIR_MISMATCH',
    });
    await recoverCluster({ dataDir: cluster.dir('b') });
    expect(roster(await cluster.join('b', ['a']))).toBe('b');
    cluster.wipe('a');
    const again = await cluster.join('a', ['b']);
    expect([roster(again), (await again.get('k'))?.value]).toEqual(['a b', 'v']);
  });

  test('without a secret, a join needs members.add and a certificate for that name', async () => {
    await using cluster = new GrowingCluster(certified('n1'));
    const n1 = await cluster.foundToGrow('n1');
    const refusal = { code: 'ERR_NO_LEADER', message: expect.stringContaining('members.add') as unknown };
    const n2 = await cluster.start('n2', ['n1'], certified('n2'));
    await expect(n2.ready()).rejects.toMatchObject(refusal);
    await n1.members.add('n4', await cluster.url('n4'));
    await expect(cluster.join('n4', ['n1'], certified('n3'))).rejects.toMatchObject(refusal);
    await n1.members.add('n2', await cluster.url('n2'));
    await untilRoster(n1, 'n1 n2 n4?');
  });

  test('with a secret, a join needs that secret', async () => {
    await using cluster = new GrowingCluster({ cluster: { secret: 'the secret of the cluster' } });
    const a = await cluster.foundToGrow('a');
    await untilProblem(
      await cluster.start('x', ['a'], { cluster: { secret: 'the secret of another one' } }),
      /secret differs/,
    );
    await untilProblem(await cluster.start('y', ['a'], { cluster: { secret: undefined } }), /secret is missing/);
    await cluster.join('b', ['a']);
    expect(roster(a)).toBe('a b');
  });
});
