import { completeNodeOptions } from '@coterie/raft';
import { afterEach, expect, test } from 'vitest';
import { codeOf, type Machine, SmallCluster, until } from '../integrity/small-cluster.js';

let cluster: SmallCluster;
afterEach(() => cluster.close());

async function three(): Promise<SmallCluster> {
  cluster = new SmallCluster(['a', 'b', 'c']);
  await cluster.openAll();
  return cluster;
}

function putBack(name: string, copy: Machine): void {
  (cluster.machines as Record<string, Machine>)[name] = copy;
}

async function stop(...names: readonly string[]): Promise<void> {
  await Promise.all(names.map((name) => cluster.engine(name).close()));
  for (const name of names) cluster.engines.delete(name);
}

const idOf = (name: string): number | undefined => cluster.engine(name).replica?.identity.memberId;
const read = (name: string, key: string): Promise<string> =>
  cluster
    .engine(name)
    .get({ key, consistency: 'linearizable' }, { timeoutMs: 5000 })
    .then(({ entry }) => Buffer.from(entry?.value ?? '').toString());

test.each(['follower', 'leader'])(
  'a %s whose disk was rolled back rejoins under its name with a new id',
  async (role) => {
    await three();
    const name = role === 'leader' ? cluster.leader : cluster.followers[0]!;
    const before = idOf(name)!;
    await cluster.put(name, 'k', 'old');
    const copy = cluster.machines[name]!.copy();
    await cluster.put(name, 'k', 'new');
    // Waits until the leader has announced its own durable log position.
    await new Promise((resolve) => setTimeout(resolve, 100));
    await cluster.engine(name).close();
    putBack(name, copy);
    const logged: unknown[] = [];
    const error = (fields: unknown): void => void logged.push(fields);
    const logger = { debug: () => undefined, info: () => undefined, warn: () => undefined, error };
    const engine = await cluster.open(name, { logger });
    // Called while the peer still has its old id.
    const ready = engine.ready(null, { timeoutMs: 20_000 });
    await until('it says so', () => engine.status.problems?.some(({ reason }) => reason === 'rolled-back') === true);
    await ready;
    expect(idOf(name)).toBeGreaterThan(before);
    expect(JSON.stringify(logged)).toMatch(/older than what it has acknowledged/);
    for (const each of ['a', 'b', 'c']) expect(await read(each, 'k')).toBe('new');
    await until('it votes again', () => engine.status.members.filter(({ voter }) => voter).length === 3);
  },
);

test.each(['intact', 'damaged'])(
  'restoring the same old disk repeatedly gives the member a new id each time (the store is %s)',
  async (state) => {
    await three();
    const name = cluster.followers[0]!;
    await cluster.fill(name, 40, 'old');
    const ids = [idOf(name)!];
    const copy = cluster.machines[name]!.copy();
    for (let time = 1; time <= 3; time++) {
      await cluster.put(name, 'k', `new ${time}`);
      await cluster.engine(name).close();
      putBack(name, copy.copy());
      // A copy made while LevelDB was writing can be damaged like this.
      if (state === 'damaged' && time > 1)
        cluster.machines[name]!.storage().condemnStore({ reason: state, checkpoint: 0, differs: true });
      const engine = await cluster.open(name);
      await until('it is a member, or was refused', () => !['starting', 'rebuilding'].includes(engine.status.state));
      await engine.ready(null, { timeoutMs: 20_000 });
      ids.push(idOf(name)!);
      expect(await read(name, 'k')).toBe(`new ${time}`);
    }
    expect(ids).toEqual([...new Set(ids)].sort((a, b) => a - b));
    // It keeps its new id across a restart.
    await cluster.engine(name).close();
    await (await cluster.open(name)).ready(null, { timeoutMs: 20_000 });
    expect(idOf(name)).toBe(ids.at(-1));
  },
);

test('a member whose disk was rolled back never serves a lower revision while it rejoins', async () => {
  await three();
  const name = cluster.followers[0]!;
  await cluster.fill(name, 40, 'old');
  await read(name, 'k');
  await stop('a', 'b', 'c');
  const copy = cluster.machines[name]!.copy();
  await cluster.openAll();
  await cluster.put(name, 'k', 'new');
  await new Promise((resolve) => setTimeout(resolve, 100));
  await stop(name);
  putBack(name, copy);
  // The network knows peers by their places in the list.
  const place = (each: string) => ['a', 'b', 'c'].indexOf(each) + 1;
  cluster.network.partition([place(name)], [...cluster.engines.keys()].map(place));
  const engine = await cluster.open(name);
  const id = idOf(name)!;
  const show = async (timeoutMs: number): Promise<number> =>
    (await engine.get({ key: 'k', consistency: 'serializable' }, { timeoutMs })).revision;
  // No member can report the rollback to it yet.
  const before = await show(10_000);
  expect(before).toBeGreaterThan(40);
  cluster.network.heal();
  let isReady = false;
  const ready = engine.ready(null, { timeoutMs: 20_000 }).then(() => (isReady = true));
  while (!isReady) {
    expect(await show(100).catch(() => before)).toBeGreaterThanOrEqual(before);
    await new Promise((resolve) => setImmediate(resolve));
  }
  await ready;
  expect(idOf(name)).toBeGreaterThan(id);
  expect(await read(name, 'k')).toBe('new');
});

test('two followers that are rolled back one after the other both rejoin, and no write is lost', async () => {
  await three();
  const names = cluster.followers;
  const before = names.map(idOf);
  const copies = names.map((name) => cluster.machines[name]!.copy());
  await cluster.put(cluster.leader, 'k', 'new');
  for (const name of names) await read(name, 'k');
  for (const [i, name] of names.entries()) {
    await cluster.engine(name).close();
    putBack(name, copies[i]!);
    await (await cluster.open(name)).ready(null, { timeoutMs: 20_000 });
  }
  for (const [i, name] of names.entries()) expect(idOf(name)).toBeGreaterThan(before[i]!);
  for (const name of ['a', 'b', 'c']) expect(await read(name, 'k')).toBe('new');
});

test('a write survives if one member missed it and another is rolled back while the cluster is down', async () => {
  await three();
  const [behind, old] = cluster.followers as [string, string];
  await cluster.put(old, 'k', 'old');
  await read(behind, 'k');
  const copy = cluster.machines[old]!.copy();
  await stop(behind);
  await cluster.put(old, 'k', 'new');
  await stop(...cluster.engines.keys());
  putBack(old, copy);
  await cluster.openAll();
  for (const name of ['a', 'b', 'c']) expect(await read(name, 'k')).toBe('new');
});

test('members keep their ids after a kill, a close, or a rollback of all disks to the same moment', async () => {
  await three();
  await cluster.put('a', 'k', 'v');
  const ids = ['a', 'b', 'c'].map(idOf);
  for (const name of ['a', 'b', 'c']) {
    // Simulates a kill: the node writes nothing more.
    if (name !== 'c') cluster.engine(name).replica!.node.stop();
    const copy = cluster.machines[name]!.copy();
    await cluster.engine(name).close();
    if (name !== 'c') putBack(name, copy);
    await (await cluster.open(name)).ready(null, { timeoutMs: 10_000 });
  }
  const copies = ['a', 'b', 'c'].map((name) => cluster.machines[name]!.copy());
  await cluster.put('a', 'k', 'later');
  await stop('a', 'b', 'c');
  ['a', 'b', 'c'].forEach((name, i) => putBack(name, copies[i]!));
  await cluster.openAll();
  expect(['a', 'b', 'c'].map(idOf)).toEqual(ids);
  expect(await read('b', 'k')).toBe('v');
});

test('a member with a committed write that the majority has lost fails instead of serving it', async () => {
  await three();
  await cluster.put('a', 'k', 'old');
  await read('c', 'k');
  await stop('a', 'b', 'c');
  const copy = cluster.machines['b']!.copy();
  await Promise.all(['b', 'c'].map((name) => cluster.open(name)));
  await cluster.put('b', 'k', 'new');
  await read('c', 'k');
  await stop('b', 'c');
  putBack('b', copy);
  await Promise.all(['a', 'b'].map((name) => cluster.open(name)));
  // Makes the log longer than that of the stopped member.
  for (let i = 0; i < 5; i++) await cluster.put('a', 'other', 'x');
  const c = await cluster.open('c');
  expect(await codeOf(c.ready(null, { timeoutMs: 20_000 }))).toBe('ERR_CORRUPT');
  expect(c.status.state).toBe('failed');
  expect(await codeOf(read('c', 'k'))).toBe('ERR_CORRUPT');
  expect([await read('a', 'k'), await read('b', 'k')]).toEqual(['old', 'old']);
});

// Both histories start from the same disk copies, so their leaders usually have the same term.
test.each([
  ['the majority', { lost: 5, since: 30 }],
  ['that member', { lost: 30, since: 5 }],
])(
  'a returning member with a diverged log fails with ERR_CORRUPT if %s has the deciding entry only on disk',
  async (_, { lost, since }) => {
    const options = completeNodeOptions({ electionTimeoutMs: 1000, heartbeatMs: 50, logMemoryBytes: 0 });
    cluster = new SmallCluster(['a', 'b', 'c'], { options });
    await cluster.openAll();
    await cluster.put('a', 'k', 'old');
    for (const name of ['b', 'c']) await read(name, 'k');
    const copies = Object.fromEntries(['a', 'b', 'c'].map((name) => [name, cluster.machines[name]!.copy()]));
    const goOn = async (other: string, writes: number): Promise<void> => {
      await stop(...cluster.engines.keys());
      for (const name of ['b', other]) putBack(name, copies[name]!.copy());
      await Promise.all(['b', other].map((name) => cluster.open(name)));
      await cluster.engine(other).ready(null, { timeoutMs: 20_000 });
      await cluster.fill(other, writes, other);
    };
    await goOn('c', lost);
    const killed = cluster.machines['c']!.copy();
    await goOn('a', since);
    if (lost > since) {
      // The length of a leader's log would tell them apart as well.
      await stop('b');
      await until('nobody leads', () => !cluster.engine('a').replica!.node.isLeader);
    }
    putBack('c', killed);
    const c = await cluster.open('c');
    const refusal = { code: 'ERR_CORRUPT', message: expect.stringContaining('but differs') };
    await expect(c.ready(null, { timeoutMs: 20_000 })).rejects.toMatchObject(refusal);
  },
);
