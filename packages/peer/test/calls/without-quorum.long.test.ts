import type { EngineStream, RawBatch } from '@coterie/kv';
import { expect, it, onTestFinished } from 'vitest';
import type { PeerEngine } from '../../src/calls/peer-engine.js';
import { PeerGatewayEngine } from '../../src/calls/peer-gateway-engine.js';
import { codeOf, Machine, SmallCluster, until } from '../integrity/small-cluster.js';

const local = { consistency: 'serializable' } as const;
const everything = { ranges: [{ start: '' }], prev: false, progress: false, overflow: 'resume' as const };

async function threeMembers(): Promise<SmallCluster> {
  const cluster = new SmallCluster(['a', 'b', 'c'], { closeTimeoutMs: 200 });
  onTestFinished(() => cluster.close());
  await cluster.openAll();
  return cluster;
}

/** Restarts the leader alone. Its log ends with a write that never committed. */
async function lastSurvivor(): Promise<PeerEngine> {
  const cluster = await threeMembers();
  const { leader, followers } = cluster;
  await cluster.put(leader, 'k', 'committed');
  cluster.network.partition([1], [2], [3]);
  const lost = { kind: 'put', key: 'k', value: Buffer.from('uncommitted'), prev: false } as const;
  expect(await codeOf(cluster.engine(leader).write(lost, { timeoutMs: 50 }))).toBe('ERR_TIMEOUT');
  await Promise.all([leader, ...followers].map((name) => cluster.engine(name).close()));
  return cluster.open(leader);
}

async function initialKeys(watch: EngineStream<RawBatch>): Promise<readonly string[]> {
  const keys: string[] = [];
  for (;;) {
    for (const { kind, events } of (await watch.next())!) {
      if (kind === 'synced') return keys;
      keys.push(...events.map((event) => (event.type === 'put' ? event.entry.key : event.key)));
    }
  }
}

it('a peer serves its committed state after a restart without a quorum', async () => {
  const engine = await lastSurvivor();
  const watch = engine.watch({ ...everything, initial: true });
  const { result } = await new PeerGatewayEngine(engine).roster({ consistency: 'any', poll: false }, {});
  expect(result).toMatchObject({ leader: 0, members: [{ name: 'a' }, { name: 'b' }, { name: 'c' }] });
  // Shorter than the wait for a leader.
  const { entry } = await engine.get({ key: 'k', ...local }, { timeoutMs: 400 });
  expect(Buffer.from(entry!.value).toString()).toBe('committed');
  const backup = engine.backup(local);
  expect(await backup.next()).not.toHaveLength(0);
  backup.close();
  expect(await initialKeys(watch)).toEqual(['k']);
  expect(await codeOf(engine.get({ key: 'k', consistency: 'linearizable' }, { timeoutMs: 20 }))).toBe('ERR_NO_LEADER');
});

it('a joining peer serves no reads from its empty store, but reports its status', async () => {
  const cluster = await threeMembers();
  const { leader, followers } = cluster;
  const name = followers[0]!;
  await cluster.put(leader, 'k', 'v');
  await cluster.engine(name).close();
  // Holds back the leader's entries and snapshots, but not the admission.
  const transport = cluster.network.transport();
  const start = transport.start.bind(transport);
  let held = true;
  transport.start = (handler) =>
    start({
      ...handler,
      onMessages: (link, messages) => {
        if (!held) handler.onMessages(link, messages);
      },
    });
  const engine = await cluster.open(name, { storage: new Machine().storage(), transport });
  const early = engine.watch({ ...everything, initial: true });
  await until('it has a replica', () => engine.replica !== undefined);
  const [late, changes] = [true, false].map((initial) => engine.watch({ ...everything, initial }));
  const backup = engine.backup(local).next();
  expect(await codeOf(engine.get({ key: 'k', ...local }, { timeoutMs: 50 }))).toBe('ERR_NO_LEADER');
  expect(await new PeerGatewayEngine(engine).position({ consistency: 'any' }, {})).toMatchObject({ revision: 1 });
  expect(await Promise.race([backup, Promise.resolve('waits')])).toBe('waits');

  const written = cluster.put(name, 'own', 'v');
  held = false;
  await written;
  expect([await initialKeys(early), await initialKeys(late!)]).toEqual([['k'], ['k']]);
  const batches: RawBatch[] = [];
  while (batches.length < 2) batches.push(...(await changes!.next())!);
  expect(batches).toMatchObject([{ kind: 'opened', revision: 2 }, { events: [{ entry: { key: 'own' } }] }]);
});
