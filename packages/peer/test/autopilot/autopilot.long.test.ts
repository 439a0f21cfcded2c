import { setTimeout as sleep } from 'node:timers/promises';
import { expect, test } from 'vitest';
import type { Peer } from '../../src/index.js';
import { until } from '../integrity/small-cluster.js';
import { GrowingCluster, roster, untilRoster } from '../membership/growing-cluster.js';

const deadAfterMs = 2000;
const voters = (peer: Peer) => peer.status().members.filter(({ voter }) => voter);

/** The listed founder `a`, and members that join in order. */
async function grown(cluster: GrowingCluster, names: readonly string[]): Promise<Peer> {
  const a = await cluster.foundToGrow('a');
  for (const name of names) await cluster.join(name, ['a']);
  return a;
}

test('a dead voter is replaced, and rejoins with its disk as a learner', async () => {
  await using cluster = new GrowingCluster({ autopilot: { deadAfterMs } });
  const a = await grown(cluster, ['b']);
  // Without autopilot, it stops without notice, as if it had crashed.
  const c = await cluster.join('c', ['a'], { autopilot: false });
  await cluster.join('d', ['a']);
  await untilRoster(a, 'a b c d?');
  await c.close();
  expect(roster(a)).toBe('a b c d?');
  await untilRoster(a, 'a b d');
  await a.put('key', 'written meanwhile');
  const back = await cluster.join('c', ['a']);
  expect((await back.get('key'))?.value).toBe('written meanwhile');
  await untilRoster(a, 'a b c? d');
});

test('voters that close together, including the leader, first hand their votes to other members', async () => {
  await using cluster = new GrowingCluster({ autopilot: { deadAfterMs: 60_000 } });
  const a = await grown(cluster, ['b', 'c', 'd', 'e']);
  await untilRoster(a, 'a b c d? e?');
  await a.transferLeadership({ to: 'b' });
  await Promise.all(['b', 'c'].map((name) => cluster.peers.get(name)!.close()));
  await untilRoster(a, 'a b? c? d e');
  expect(await a.put('key', 'value')).toMatchObject({ ok: true });
});

test('autopilot does not change statically listed peers or demoted members', async () => {
  await using cluster = new GrowingCluster({ autopilot: { voters: 3, minVoters: 1, deadAfterMs } });
  const [a, , c] = await cluster.found(['a', 'b', 'c']);
  await cluster.join('d', ['a']);
  await a!.members.promote('d');
  await a!.members.demote('d');
  await c!.close();
  await sleep(2 * deadAfterMs);
  expect(roster(a!)).toBe('a b c d?');
});

test('voters spread over the zones of members that join later', async () => {
  await using cluster = new GrowingCluster({ autopilot: true, zone: 'east' });
  const a = await grown(cluster, ['b', 'c']);
  await cluster.join('d', ['a'], { zone: 'west' });
  await cluster.join('e', ['a'], { zone: 'north' });
  const zones = () => voters(a).map(({ zone }) => zone);
  await until('three zones vote', () => new Set(zones()).size === 3 && zones().length === 3);
  expect(zones().sort()).toEqual(['east', 'north', 'west']);
});

test('pending calls and watches continue while a member that autopilot removed rejoins', async () => {
  await using cluster = new GrowingCluster({ autopilot: { voters: 1, deadAfterMs } });
  const a = await grown(cluster, ['b']);
  await a.put('old', 'value');
  await cluster.peers.get('b')!.get('old');
  await cluster.peers.get('b')!.close();
  await untilRoster(a, 'a');
  const missed = await a.put('key', 'missed');
  await a.compact(missed.revision - 1);
  await a.close();
  // The calls begin on the old state, because no member can report the removal yet.
  const b = await cluster.start('b', ['a']);
  const watch = b.watch('key', { fromRevision: missed.revision });
  const unread = b.watch('key', { fromRevision: missed.revision });
  await Promise.all([watch.ready, unread.ready]);
  const local = b
    .get('key', { consistency: 'serializable', minRevision: missed.revision })
    .catch((error: unknown) => error);
  const calls = Promise.all([watch.next(), b.get('key'), b.put('n', '1'), b.put('n', '2'), b.lease({ ttlMs: 60_000 })]);
  const [[first, read, one, two, lease], restarted] = await Promise.all([
    calls,
    cluster.join('a', ['b'], { cluster: { peers: await cluster.list(['a']) } }),
  ]);
  expect(first.value).toMatchObject({ revision: missed.revision });
  expect(read?.value).toBe('missed');
  // It does not wait for the rejoin, so that a client can repeat it on another member.
  expect(await local).toMatchObject({ code: 'ERR_CORRUPT', retryable: true });
  expect(two.revision).toBe(one.revision + 1);
  expect(lease.held).toBe(true);
  const later = await restarted.put('key', 'later');
  expect((await watch.next()).value).toMatchObject({ revision: later.revision });
  expect((await unread.next()).value).toMatchObject({ revision: missed.revision });
  const last = watch.next();
  await b.close();
  expect((await last).done).toBe(true);
});
