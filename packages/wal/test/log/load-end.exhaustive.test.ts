import { describe, expect, it } from 'vitest';
import type { Entry } from '@coterie/raft';
import { SeededRandom } from '@coterie/raft/testing';
import { MemoryDisk } from '../../src/files/memory-disk.js';
import { InlineWalRunner } from '../../src/log/inline-wal-runner.js';
import { Wal } from '../../src/log/wal.js';
import { entries, hardState, LogUnderTest, noConf, owner } from './log-under-test.js';

const newDisk = (): MemoryDisk => new MemoryDisk({ random: { nextInt: () => 0 }, schedule: () => undefined });

function open(disk: MemoryDisk): Wal {
  const runner = new InlineWalRunner({ fs: disk.files, schedule: () => undefined });
  return Wal.open({ dir: '/log', fs: disk.files, runner, metadata: owner, segmentBytes: 4096 });
}

const shown = (some: readonly Entry[]): string =>
  some.map(({ index, term, data }) => `${index}.${term}.${Buffer.from(data).toString('hex')}`).join();

/** One life of a log: it releases, or a new leader replaces its end by entries, or all of it by a snapshot. */
async function live(disk: MemoryDisk, random: SeededRandom): Promise<void> {
  const log = new LogUnderTest(disk.files, '/log');
  const { start, entries: held, hardState: state } = log.loaded;
  const term = state.term + 1;
  const first = state.commit + 1 + random.nextInt(start.index + held.length - state.commit + 1);
  const what = random.nextInt(8);
  if (what === 0) {
    const index = first + random.nextInt(3);
    log.write({ snapshot: { index, term, conf: noConf, size: 0 }, hardState: hardState(term, 0, index) });
  } else if (what === 1) {
    log.wal.release([start, ...held][random.nextInt(state.commit - start.index + 1)]!);
    log.time.run();
  } else {
    const more = entries(first, 1 + random.nextInt(20), term, random.nextInt(200));
    const commit = state.commit + random.nextInt(first + more.length - state.commit);
    log.write({ entries: more, hardState: hardState(term, 0, commit) });
  }
  await log.close();
}

async function expectSameAsWhole(disk: MemoryDisk): Promise<void> {
  const whole = open(disk).load();
  const found = await open(disk).loadEnd(() => Promise.resolve());
  const last = whole.start.index + whole.entries.length;
  expect([found.start, found.lastIndex]).toEqual([whole.start, last]);
  const head = { ...whole, entries: [] };
  const terms = [whole.start, ...whole.entries].map(({ term }) => term);
  for (let index = whole.start.index; index <= last; index += 1 + (index % 9)) {
    expect(found.termAt(index)).toBe(terms[index - whole.start.index]);
    const { entries: end, front, ...rest } = await found.from(index);
    expect({ ...rest, entries: [] }).toEqual(head);
    // The entry at the applied index is included.
    const behind = Math.max(index - 1, whole.start.index);
    expect(shown(end)).toBe(shown(whole.entries.slice(behind - whole.start.index)));
    expect(front?.last ?? whole.start.index).toBe(behind);
  }
  expect([found.termAt(whole.start.index - 1), found.termAt(last + 1)]).toEqual([undefined, undefined]);
}

describe('loading only the end of a log', () => {
  it.each([1, 2, 3, 4, 5, 6])('equals a full load, from any applied index (seed %i)', async (seed) => {
    const disk = newDisk();
    const random = new SeededRandom(seed);
    for (let life = 0; life < 40; life++) {
      await live(disk, random);
      await expectSameAsWhole(disk);
    }
  });
});

// A deposed leader has entries that nobody else has, and is sent a snapshot that ends before they do.
describe.each([
  { where: 'one segment', bytes: 4 },
  { where: 'many segments', bytes: 600 },
])('entries that a snapshot has replaced, in $where', ({ bytes }) => {
  describe.each([0, 3, 30])('with %i entries after the snapshot mark', (count) => {
    const behindMark = entries(11, count, 2, bytes);

    async function written(): Promise<MemoryDisk> {
      const disk = newDisk();
      const log = new LogUnderTest(disk.files, '/log');
      for (const entry of entries(1, 20, 1, bytes)) log.write({ entries: [entry] });
      log.write({ snapshot: { index: 10, term: 2, conf: noConf, size: 0 }, hardState: hardState(2, 0, 10) });
      for (const entry of behindMark) log.write({ entries: [entry] });
      await log.close();
      return disk;
    }

    it('are not returned by loadEnd', async () => {
      const found = await open(await written()).loadEnd(() => Promise.resolve());
      expect(shown((await found.from(10)).entries)).toBe(shown(behindMark));
    });

    it('are not replayed', async () => {
      const found = open(await written()).loadToReplay();
      expect(shown([...found.behind(10)])).toBe(shown(behindMark));
    });
  });
});
