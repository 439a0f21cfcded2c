import { completeNodeOptions } from '@coterie/raft';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { afterEach, expect, test } from 'vitest';
import { SmallCluster, until, type Machine } from './small-cluster.js';

setFlagsFromString('--expose-gc');
const collect = runInNewContext('gc') as () => void;

let cluster: SmallCluster;
afterEach(() => cluster.close());

/** Members that keep no applied entries in memory, and write too little for a checkpoint. */
async function start(names: readonly string[]): Promise<void> {
  const options = completeNodeOptions({ electionTimeoutMs: 1000, heartbeatMs: 25, logMemoryBytes: 0 });
  cluster = new SmallCluster(names, { options });
  const storage = (name: string) => cluster.machines[name]!.storage({ checkpointBytes: 64 << 20 });
  const engines = await Promise.all(names.map((name) => cluster.open(name, { storage: storage(name) })));
  await Promise.all(engines.map((engine) => engine.ready(null, { timeoutMs: 20_000 })));
}

function damageEntry({ disk }: Machine, text: string): void {
  const place = (path: string): number => Buffer.from(disk.files.readFile(path)).indexOf(text);
  const path = disk.paths.find((one) => one.endsWith('.wal') && place(one) >= 0)!;
  disk.flipBit(path, 8 * place(path));
}

test("a member catches up even if an entry it lacks is damaged in the leader's log, and in no checkpoint", async () => {
  await start(['a', 'b', 'c']);
  const { leader } = cluster;
  const [away, third] = cluster.followers as [string, string];
  await cluster.engine(away).close();
  await cluster.put(leader, 'k', 'the damaged one');
  await cluster.fill(leader, 5);
  damageEntry(cluster.machines[leader]!, 'the damaged one');
  await (await cluster.open(away)).ready(null, { timeoutMs: 15_000 });
  expect(await cluster.get(away, 'k')).toBe('the damaged one');
  await cluster.engine(third).close();
  await cluster.put(away, 'k', 'with two of three');
  expect(await cluster.get(away, 'k')).toBe('with two of three');
});

test('log entries that were loaded at startup are garbage-collected after later writes', async () => {
  await start(['a']);
  await cluster.fill('a', 5);
  await cluster.close();
  const { node } = (await cluster.open('a')).replica!;
  const loaded = new WeakRef(node.entryAt(node.commitIndex)!);
  await cluster.fill('a', 5);
  const isCollected = (): boolean => {
    collect();
    return loaded.deref() === undefined;
  };
  await expect(until('it is collected', isCollected, 10_000)).resolves.toBeUndefined();
});
