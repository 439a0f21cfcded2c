import { expect, test, vi } from 'vitest';
import { memoryShares, resolveMemoryBytes } from '../src/memory-budget.js';
import { resolveStoreLimits } from '../src/store-limits.js';
import { World, Writer } from './fixture.js';
import { conf, Member } from './snapshot-member.js';

const MiB = 2 ** 20;

test('the default budget is an eighth of the memory limit, from 64 to 512 MiB', () => {
  const defaults = [128, 512, 1_024, 4_096, Infinity].map((limit) => resolveMemoryBytes(undefined, limit * MiB) / MiB);
  expect(defaults).toEqual([64, 64, 128, 512, 512]);
});

test('a budget of 512 MiB gives the cache and buffer sizes of release 0.5.0', () => {
  expect(memoryShares(512 * MiB)).toEqual({
    cacheBytes: 64 * MiB,
    scannedBytes: 16 * MiB,
    checkpointBytes: 64 * MiB,
    undoBytes: 64 * MiB,
    prefetchBytes: 32 * MiB,
    unappliedBytes: 192 * MiB,
    writeBufferBytes: 12 * MiB,
    tableCopyBytes: 60 * MiB,
  });
});

test.each([64, 100, 511, 512, 1_200, 4_096])(
  'caches and buffers take 80 to 100 percent of a %i MiB budget',
  (budget) => {
    const limits = resolveStoreLimits({ memoryBytes: budget * MiB });
    const caches = 1.25 * limits.cacheBytes + limits.scannedBytes + limits.undoBytes + limits.prefetchBytes;
    const used = (caches + 3 * limits.checkpointBytes + 3 * limits.writeBufferBytes + limits.tableCopyBytes) / MiB;
    expect(used).toBeLessThanOrEqual(budget);
    expect(used).toBeGreaterThan(0.8 * budget);
    // What refuses a call, and the threshold for reopening LevelDB.
    expect(limits).toMatchObject({ viewBytes: 256 * MiB, pendingReads: 100_000, checkpointBytesMax: 64 * MiB });
  },
);

test('an explicit checkpoint threshold overrides the one from the budget', () => {
  const limits = resolveStoreLimits({ memoryBytes: 64 * MiB, checkpointBytes: MiB });
  expect(limits).toMatchObject({ checkpointBytes: MiB, checkpointBytesMax: MiB, cacheBytes: 8 * MiB });
  expect(memoryShares(64 * MiB, MiB).unappliedBytes).toBe(3 * MiB);
});

test.each([
  { featureLevel: 8, leaseBytes: 1_000, entries: 8 },
  { featureLevel: 8, leaseBytes: 29_900, entries: 30 },
  { featureLevel: 8, leaseBytes: 100_000, entries: 64 },
  { featureLevel: 9, leaseBytes: 100_000, entries: 8 },
])(
  'with $leaseBytes bytes of leases at feature level $featureLevel, a checkpoint is due every $entries KB',
  async (given) => {
    class LeaseWriter extends Writer {
      override state() {
        return { ...super.state(), featureLevel: given.featureLevel, leases: new Uint8Array(given.leaseBytes) };
      }
    }
    const world = new World(1);
    const open = () => world.open({ checkpointBytes: 8_000, checkpointBytesMax: 64_000 });
    const writer = new LeaseWriter(await open());
    const untilCheckpoint = async () => {
      const [from, count] = [writer.index, writer.checkpoints.length];
      while (writer.checkpoints.length === count) {
        writer.entryApplied(1_000);
        expect(writer.store.overloaded).toBe(false);
        writer.store.logDurable(writer.index);
        await world.schedule.drain();
      }
      return writer.index - from;
    };
    expect([await untilCheckpoint(), await untilCheckpoint()]).toEqual([8, given.entries]);
    await world.crash();
    writer.adopt(await open());
    expect(await untilCheckpoint()).toBe(given.entries);
  },
);

test("LevelDB's write buffer is sized from the memory budget, also when receiving a snapshot", async () => {
  const member = new Member(1);
  const open = vi.spyOn(member.world.ordered, 'open');
  await member.start({ memoryBytes: 64 * MiB });
  await member.run(member.store.receiveSnapshot({ index: 9, term: 1, size: 100, conf }));
  const sizes = [4 * MiB, 4 * MiB];
  expect(open.mock.calls.map((call) => [call.at(1), call.at(3)])).toEqual([sizes, sizes]);
});

test('the cache of scanned ranges stays within scannedBytes', async () => {
  const scannedBytes = 4_000;
  const member = await new Member(1).start({ scannedBytes });
  const used: number[] = [];
  for (let at = 10; at < 50; at++) {
    const range = { start: `${at}a`, end: `${at}b` };
    const pages = member.store.view().scan({ range, reverse: false, pageBytes: 400, cached: true });
    await member.run(pages[Symbol.asyncIterator]().next());
    used.push(member.store.memoryUse!().ranges);
  }
  expect(Math.max(...used)).toBeGreaterThan(scannedBytes / 2);
  expect(Math.max(...used)).toBeLessThanOrEqual(scannedBytes);
});
