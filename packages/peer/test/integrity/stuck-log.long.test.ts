import { afterEach, expect, test } from 'vitest';
import type { PeerStorage } from '../../src/data-dir/storage.js';
import { codeOf, Machine, SmallCluster, until } from './small-cluster.js';

let cluster: SmallCluster;
afterEach(() => cluster.close());

/** A disk that no longer answers when a log is closed, until that log is abandoned. */
class StuckDisk {
  readonly storage: PeerStorage;
  closing = false;
  released = false;

  constructor(machine: Machine) {
    const storage = machine.storage();
    const openLog = storage.openLog.bind(storage);
    const release = storage.release.bind(storage);
    storage.openLog = (identity) => {
      const log = openLog(identity);
      const abandon = log.abandon.bind(log);
      let letGo!: () => void;
      const abandoned = new Promise<void>((resolve) => (letGo = resolve));
      log.close = () => {
        this.closing = true;
        return abandoned;
      };
      log.abandon = () => {
        abandon();
        letGo();
      };
      return log;
    };
    storage.release = async () => {
      await release();
      this.released = true;
    };
    this.storage = storage;
  }
}

async function begin(): Promise<string> {
  cluster = new SmallCluster(['a', 'b', 'c'], { closeTimeoutMs: 800 });
  await cluster.openAll();
  return cluster.followers[0]!;
}

/** A member that gives up its id, because its disk was rolled back, and whose old log does not close. */
async function renouncing(): Promise<{ name: string; disk: StuckDisk }> {
  const name = await begin();
  const machine = cluster.machines[name]!;
  const copy = new Machine();
  await cluster.put(name, 'k', 'old');
  copy.disk.copyFrom(machine.disk);
  copy.ordered.copyFrom(machine.ordered);
  await cluster.put(name, 'k', 'new');
  // Waits until the leader has announced its own durable log position.
  await new Promise((resolve) => setTimeout(resolve, 100));
  await cluster.engine(name).close();
  const disk = new StuckDisk(copy);
  await cluster.open(name, { storage: disk.storage });
  await until('its old log is being closed', () => disk.closing);
  return { name, disk };
}

test('closing a member during a rebuild releases the directory, even if closing the log hangs', async () => {
  const name = await begin();
  await cluster.engine(name).close();
  const disk = new StuckDisk(cluster.machines[name]!);
  await cluster.open(name, { storage: disk.storage });
  await cluster.engine(name).ready(null, {});
  await cluster.fill(name, 40);
  await cluster.damage(name, 'key-3');
  expect(await codeOf(cluster.get(name, 'key-3'))).toBe('ERR_CORRUPT');
  await until('its log is being closed', () => disk.closing);
  await cluster.engine(name).close();
  await until('the directory is let go of', () => disk.released, 5000);
});

test('closing a rolled-back member as it gives up its id releases the directory, even if the log hangs', async () => {
  const { name, disk } = await renouncing();
  await cluster.engine(name).close();
  await until('the directory is let go of', () => disk.released, 5000);
});

test('ready() obeys its timeout and its signal while a rolled-back member gives up its id', async () => {
  const { name } = await renouncing();
  const engine = cluster.engine(name);
  const aborting = new AbortController();
  const aborted = codeOf(engine.ready(null, { signal: aborting.signal }));
  expect(await codeOf(engine.ready(null, { timeoutMs: 50 }))).toBe('ERR_NO_LEADER');
  aborting.abort();
  expect(await aborted).toBe('ERR_ABORTED');
});
