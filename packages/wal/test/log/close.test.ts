import { SeededRandom } from '@coterie/raft/testing';
import { describe, expect, it } from 'vitest';
import { MemoryDisk, SimulatedStop } from '../../src/files/memory-disk.js';
import { segmentName } from '../../src/log/format.js';
import { entries, LogUnderTest } from './log-under-test.js';

const options = { segmentBytes: 65_536 };
const count = 100;

function newDisk(seed: number): MemoryDisk {
  return new MemoryDisk({ random: new SeededRandom(seed), schedule: () => undefined });
}

/** A log of two segments, released up to an entry. */
function written(disk: MemoryDisk, released: number): LogUnderTest {
  const log = new LogUnderTest(disk.files, '/log', options);
  for (let index = 1; index <= count; index++) log.write({ entries: entries(index, 1, 1, 800) });
  log.wal.release({ index: released, term: 1 });
  log.time.run();
  return log;
}

function segments(disk: MemoryDisk): readonly (readonly [name: string, bytes: number])[] {
  const names = disk.files.readdir('/log').filter((name) => name.endsWith('.wal'));
  return names.map((name) => [name, disk.contentOf(`/log/${name}`).length]);
}

describe('a log that is closed', () => {
  it('leaves only one small segment if all entries are released, and can be reopened and appended to', async () => {
    const disk = newDisk(1);
    const log = written(disk, count);
    const [[last] = ['']] = segments(disk).slice(-1);
    await log.close();
    expect(log.errors).toEqual([]);
    expect(segments(disk)).toEqual([[segmentName(Number.parseInt(last, 16) + 1), 4096]]);

    const again = new LogUnderTest(disk.files, '/log', options);
    expect(again.loaded).toMatchObject({ start: { index: count, term: 1 }, entries: [] });
    again.write({ entries: entries(count + 1, 30, 2, 800) });
    await again.close();
    expect(new LogUnderTest(disk.files, '/log', options).loaded.entries).toEqual(entries(count + 1, 30, 2, 800));
  });

  it('removes released segments, even if it had no idle time between the release and the close', async () => {
    const disk = newDisk(1);
    const log = written(disk, 1);
    const before = segments(disk);
    log.wal.release({ index: count - 1, term: 1 });
    log.append({ entries: entries(count + 1, 1) });
    while (log.done.length <= count) log.time.step();
    await log.runner.close();
    expect(segments(disk)).toEqual(before.slice(1));
  });

  it('keeps its segments if an entry is not released', async () => {
    const disk = newDisk(1);
    const log = written(disk, count - 1);
    const before = segments(disk);
    await log.close();
    expect(segments(disk)).toEqual(before);
    expect(new LogUnderTest(disk.files, '/log', options).loaded.entries).toEqual(entries(count, 1, 1, 800));
  });

  it('reports no error on a full disk, and can be reopened', async () => {
    const disk = newDisk(1);
    const log = written(disk, count);
    disk.capacityBytes = disk.usedBytes;
    await log.close();
    expect(log.errors).toEqual([]);
    expect(new LogUnderTest(disk.files, '/log', options).loaded.start.index).toBe(count);
  });

  it.each(['crash', 'kill'] as const)('is intact after a %s at any file system call during close', async (kind) => {
    const whole = newDisk(1);
    const undisturbed = written(whole, count);
    const from = whole.counters.calls;
    await undisturbed.close();
    const calls = whole.counters.calls - from;
    expect(calls).toBeGreaterThan(10);
    for (let call = 1; call <= calls; call++) {
      const disk = newDisk(call);
      const log = written(disk, count);
      disk.stopAtCall(call);
      await log.close().catch((error: unknown) => {
        if (!(error instanceof SimulatedStop)) throw error;
      });
      log.runner.abandon();
      disk[kind]();
      const again = new LogUnderTest(disk.files, '/log', options);
      // The release is not synced by itself.
      const { start, entries: left } = again.loaded;
      expect(start.index + left.length, `call ${call}`).toBe(count);
      again.write({ entries: entries(count + 1, 3, 2, 800) });
      expect(again.errors).toEqual([]);
      disk.crash();
      const { entries: found } = new LogUnderTest(disk.files, '/log', options).loaded;
      expect(found.slice(-3), `call ${call}`).toEqual(entries(count + 1, 3, 2, 800));
    }
  });
});
