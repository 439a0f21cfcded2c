import { MemorySnapshotStore } from '@coterie/raft';
import { SeededRandom } from '@coterie/raft/testing';
import { MemoryDisk } from '@coterie/wal/testing';
import { expect, test } from 'vitest';
import { FileSnapshots } from '../src/file-snapshots.js';
import { World } from './world.js';

/** Bootstrap, commands, a snapshot install, a restart and a replacement. The victim dies at one of its disk calls. */
async function scenario(victim: string, call: number, how: 'crash' | 'kill'): Promise<Set<string> | undefined> {
  const world = new World(1);
  const seen = new Set<string>();
  let [calls, replace] = [0, false];
  const disk = () => world.disks.get(victim)!;
  const arm = (): void => {
    disk().saboteur = (operation, path) => {
      seen.add(`${operation} ${path}`);
      if (++calls === call - 1) disk().stopAtCall(1);
      return undefined;
    };
  };
  const revive = async (): Promise<void> => {
    if (!disk().stopped) return;
    world.crash(victim, how);
    await world.start(victim, { replace });
  };
  const start = (name: string): Promise<void> =>
    world.start(name, { replace }).catch((error: unknown) => expect(disk().stopped, String(error)).toBe(true));
  const work = async (rounds: number): Promise<void> => {
    for (
      let round = 0;
      round < rounds || [...world.running.keys()].some((name) => world.state(name) !== 'ready');
      round++
    ) {
      if (round > 1000) await world.ready();
      if (round < rounds) world.load(world.random.pick([...world.running.keys()]));
      await world.run(10);
      await revive();
    }
  };
  const stop = (): void => {
    world.crash(victim, 'crash');
    // A crash forgets a planned stop.
    if (calls === call - 1) disk().stopAtCall(1);
  };
  arm();
  if (call === 1) disk().stopAtCall(1);
  for (const name of world.names) await start(name);
  await work(1);
  await work(7);
  stop();
  await work(20);
  await work(20);
  await start(victim);
  await work(3);
  stop();
  await start(victim);
  await work(1);
  world.wipe(victim);
  replace = true;
  arm();
  stop();
  await start(victim);
  await work(3);
  disk().saboteur = undefined;
  for (const name of world.names) world.crash(name, 'crash');
  await world.startAll();
  await world.check();
  expect(world.acknowledged.size).toBeGreaterThan(20);
  return calls < call - 1 ? seen : undefined;
}

// The first name proposes the founders, and the others copy them.
test.each([
  ['a', 'crash'],
  ['a', 'kill'],
  ['c', 'crash'],
] as const)('member %s loses nothing in a %s at any disk call', { timeout: 300_000 }, async (victim, how) => {
  let [call, seen] = [0, undefined as Set<string> | undefined];
  while (seen === undefined) {
    seen = await scenario(victim, ++call, how).catch((cause: unknown) => {
      throw new Error(`at call ${call}`, { cause });
    });
  }
  expect(call).toBeGreaterThan(150);
  for (const file of ['IDENTITY.tmp', 'snapshot.tmp', 'received.tmp', 'received'])
    expect(seen).toContain(`rename data/${file}`);
});

// A power loss keeps any subset of the unsynced renames, so each call needs many tries.
test.each(['receive receive', 'receive keep receive'])(
  'the snapshot that the log needs survives a power loss at any disk call of: %s',
  async (steps) => {
    const conf = { voters: [1], votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false };
    const random = new SeededRandom(1);
    const tries = 200;
    for (let run = 0, stopped = true; stopped; run++) {
      const disk = new MemoryDisk({ random, schedule: (_ms, fn) => setImmediate(fn) });
      const place = { files: disk.files, dir: 'data' };
      disk.files.mkdir(place.dir);
      const [leader, store] = [new MemorySnapshotStore(), new FileSnapshots(place, 0)];
      disk.stopAtCall(1 + Math.floor(run / tries));
      let logStart = 0;
      try {
        for (const step of steps.split(' ')) {
          const snapshot = { index: logStart + 1, term: 1, conf, state: Uint8Array.of(logStart + 1) };
          leader.keep(snapshot);
          const { meta, source } = await leader.openSnapshot();
          if (step === 'keep') store.keep(snapshot);
          else {
            const sink = await store.receiveSnapshot(meta);
            await sink.write(await source.read(0, meta.size));
            await sink.commit();
          }
          logStart++;
          if (step === 'receive') store.installSnapshot(meta);
        }
      } catch (error) {
        if (!disk.stopped) throw error;
      }
      stopped = disk.stopped;
      disk.crash();
      const found = new FileSnapshots(place, logStart).open(logStart, () => undefined);
      expect(found?.index ?? 0).toBeGreaterThanOrEqual(logStart);
      expect(found?.state[0]).toBe(found?.index);
    }
  },
);

test.each([1, 5])('a running member goes on if %i opens fail, from any disk call on', async (length) => {
  for (let first = 0, calls = 1; first < calls; first++) {
    const world = await new World(1).startAll();
    const work = async (commands: number): Promise<void> => {
      for (let n = 0; n < commands; n++) await world.run(20).then(() => world.load('a'));
    };
    world.crash('c');
    await work(40);
    await world.start('c');
    const disk = world.disks.get('c')!;
    calls = 0;
    disk.saboteur = (operation, path) => {
      // A real log holds its directory open.
      if (operation !== 'open' && (operation !== 'syncDirectory' || path.endsWith('wal'))) return undefined;
      return ++calls > first && calls <= first + length ? { kind: 'error', code: 'EMFILE' } : undefined;
    };
    await work(25);
    await world.check();
    disk.saboteur = undefined;
    for (const name of world.names) world.crash(name, 'crash');
    await (await world.startAll()).check();
  }
});
