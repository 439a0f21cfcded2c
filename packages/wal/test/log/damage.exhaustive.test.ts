import { cpSync, readdirSync, readFileSync, rmSync, truncateSync, writeFileSync } from 'node:fs';
import { createHash } from 'node:crypto';
import { join } from 'node:path';
import { SeededRandom } from '@coterie/raft/testing';
import { beforeEach, describe, expect, it } from 'vitest';
import type { Entry } from '@coterie/raft';
import { MemoryDisk } from '../../src/files/memory-disk.js';
import { headerBytes, lengthAt, recordBytes, segmentName, viewOf } from '../../src/log/format.js';
import { entries, entry, hardState, LogUnderTest, type LogOptions } from './log-under-test.js';
import { temporaryPaths } from '@coterie/test-support/temporary-paths';
import { trackedFiles } from '../files/tracked-files.js';

const { fs, closeAll } = trackedFiles();
const fresh = temporaryPaths();
let dir: string;
let origin: string;
beforeEach(() => {
  dir = fresh();
  origin = fresh();
});

const options: LogOptions = { segmentBytes: 8192 };
const open = (): LogUnderTest => new LogUnderTest(fs, dir, options);
const lastSegment = (): string =>
  join(
    dir,
    readdirSync(dir)
      .filter((name) => name.endsWith('.wal'))
      .at(-1) as string,
  );
const refused = expect.objectContaining({ code: 'ERR_CORRUPT' }) as Error;

/** Where the records of a segment begin, head included; the last number is where free space begins. */
function recordOffsets(path: string): number[] {
  const bytes = fs.readFile(path);
  const view = viewOf(bytes);
  const offsets = [0];
  for (let at = 0; at + headerBytes <= bytes.length && bytes[at + 23] !== 0;) {
    at += recordBytes(lengthAt(view, at));
    offsets.push(at);
  }
  return offsets;
}

/** Writes one batch an entry, each synced, and keeps a copy of the files. */
async function prepare(written: readonly (readonly Entry[])[]): Promise<void> {
  const log = open();
  for (const batch of written) log.write({ entries: batch });
  await log.close();
  cpSync(dir, origin, { recursive: true });
}

function restore(): void {
  closeAll();
  rmSync(dir, { recursive: true, force: true });
  cpSync(origin, dir, { recursive: true });
}

function contents(): string {
  const hash = createHash('sha256');
  for (const name of readdirSync(dir)) hash.update(name).update(readFileSync(join(dir, name)));
  return hash.digest('hex');
}

/** The log must refuse to open, and must not have touched anything. */
function expectRefused(what: string): void {
  const before = contents();
  expect(open, what).toThrow(refused);
  expect(contents(), what).toBe(before);
}

/** Writes the bytes of a file with one byte changed; the file is as it was afterwards. */
function withFlip(path: string, at: number, mask: number, check: () => void): void {
  const bytes = readFileSync(path);
  bytes[at] = (bytes[at] as number) ^ mask;
  writeFileSync(path, bytes);
  check();
  bytes[at] = bytes[at] ^ mask;
  writeFileSync(path, bytes);
}

describe('a log with a torn tail', () => {
  it.each([
    ['the file is truncated', (path: string, at: number) => truncateSync(path, at)],
    [
      'the rest is zeroed',
      (path: string, at: number) => {
        const bytes = readFileSync(path);
        writeFileSync(path, bytes.fill(0, at));
      },
    ],
  ])('is repaired and accepts appends, wherever its last three records are cut (%s)', async (_how, cut) => {
    // Sizes around the padding, one record over a sector border, one of zeros.
    const written = [10, 30, 100, 600, 13, 8].map((bytes, i) => [entry(i + 1, 1, bytes)]);
    written.push([entry(7, 1, new Uint8Array(40))]);
    await prepare(written);
    const path = lastSegment();
    const offsets = recordOffsets(path);
    const ends = offsets.slice(-8); // of the head, then of each record
    for (let at = ends[4] as number; at <= (ends[7] as number); at++) {
      restore();
      cut(path, at);
      const whole = ends.filter((end) => end <= at).length - 1;
      const first = open();
      expect(first.loaded.entries, `cut at ${at}`).toEqual(written.slice(0, whole).flat());
      first.write({ entries: [entry(whole + 1, 2, 50)] });
      expect(first.errors).toEqual([]);
      await first.close();
      expect(open().loaded.entries, `after a cut at ${at}`).toEqual([
        ...written.slice(0, whole).flat(),
        entry(whole + 1, 2, 50),
      ]);
    }
  });

  it('loses the whole unacknowledged batch if it is cut inside that batch', async () => {
    await prepare([entries(1, 3), entries(4, 4)]);
    const path = lastSegment();
    const offsets = recordOffsets(path);
    for (const at of offsets.slice(-5, -1)) {
      restore();
      truncateSync(path, at);
      expect(open().loaded.entries).toEqual(entries(1, 3));
    }
  });

  it('is repaired even if the torn entry’s data contains records of another log, as a stored backup does', async () => {
    await prepare(Array.from({ length: 12 }, (_, i) => [entry(i + 1, 1, 200)]));
    // Records that say that thousands of bytes had been synced, at a multiple of 8 as a reader looks for them.
    const image = fs.readFile(lastSegment()).slice(recordOffsets(lastSegment()).at(-6));
    rmSync(dir, { recursive: true });
    await prepare([[entry(1)], [entry(2, 1, image)]]);
    const path = lastSegment();
    const at = recordOffsets(path).at(-2) as number;
    writeFileSync(path, readFileSync(path).fill(0, at, 512));
    expect(open().loaded.entries).toEqual([entry(1)]);
  });

  it('drops a last batch whose first sector was lost, and zeroes the rest of the segment on open', async () => {
    // One batch of two sectors and more, of which only the first sector was lost.
    await prepare([[entry(1)], [entry(2, 1, 1200)]]);
    const path = lastSegment();
    const at = recordOffsets(path).at(-2) as number;
    const bytes = readFileSync(path);
    bytes.fill(0, at, 512);
    writeFileSync(path, bytes);
    const log = open();
    expect(log.loaded.entries).toEqual([entry(1)]);
    const after = readFileSync(path);
    expect(after.length).toBe(bytes.length);
    expect(after.subarray(at).every((byte) => byte === 0)).toBe(true);
  });
});

describe('opening a log', () => {
  it('fails with ERR_CORRUPT, changing no file, if a bit is flipped in any of ten middle records', async () => {
    await prepare(Array.from({ length: 20 }, (_, i) => [entry(i + 1, 1, 40)]));
    const path = lastSegment();
    const offsets = recordOffsets(path);
    const records = offsets.slice(-14, -3);
    for (let i = 0; i < 10; i++) {
      const start = records[i] as number;
      const end = records[i + 1] as number;
      // Of each record: every byte of the header, then some of the payload, then the padding.
      const places = [
        ...Array.from({ length: headerBytes }, (_, at) => at),
        24,
        30,
        50,
        end - start - 2,
        end - start - 1,
      ];
      for (const place of places) {
        withFlip(path, start + place, 1 << ((place + i) % 8), () => expectRefused(`record ${i}, byte ${place}`));
      }
    }
  });

  it('fails with ERR_CORRUPT if a bit is flipped in its last record', async () => {
    await prepare([[entry(1)], [entry(2, 1, 60)]]);
    const path = lastSegment();
    const [start, end] = recordOffsets(path).slice(-2) as [number, number];
    for (let at = start; at < end; at++) {
      withFlip(path, at, 4, () => expectRefused(`byte ${at - start}`));
    }
  });

  it('fails with ERR_CORRUPT if a bit is flipped in any record of a segment header', async () => {
    const log = new LogUnderTest(fs, dir, options);
    const conf = { voters: [1], votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false };
    log.write({ snapshot: { index: 5, term: 1, conf, size: 0 }, hardState: hardState(1, 1, 5) });
    for (let i = 6; i < 45; i++) log.write({ entries: [entry(i, 1, 400)] });
    log.wal.release({ index: 6, term: 1 });
    for (let i = 45; i < 75; i++) log.write({ entries: [entry(i, 1, 400)] });
    await log.close();
    cpSync(dir, origin, { recursive: true });
    const names = readdirSync(dir).filter((name) => name.endsWith('.wal'));
    expect(names.length).toBeGreaterThanOrEqual(3);
    for (const name of [names[0], names[1], names.at(-1)] as string[]) {
      const head = recordOffsets(join(dir, name));
      const headEnd = viewOf(fs.readFile(join(dir, name))).getUint32(headerBytes + 12, true);
      expect(head).toContain(headEnd);
      for (let at = 0; at < headEnd; at += 5) {
        withFlip(join(dir, name), at, 16, () => expectRefused(`${name}, byte ${at}`));
      }
    }
  });

  it('fails with ERR_CORRUPT if a sector is zeroed that a later batch records as synced', async () => {
    await prepare(Array.from({ length: 15 }, (_, i) => [entry(i + 1, 1, 400)]));
    const path = lastSegment();
    for (let sector = 1; sector < 12; sector++) {
      restore();
      const bytes = readFileSync(path);
      bytes.fill(0, sector * 512, sector * 512 + 512);
      writeFileSync(path, bytes);
      expectRefused(`sector ${sector}`);
    }
  });

  it('fails with ERR_CORRUPT if any segment but the last has lost its last batch', async () => {
    const log = open();
    for (let i = 1; i <= 150; i++) {
      log.write({ entries: [entry(i, 1, 100)] });
      for (let vote = 1; vote <= 3; vote++) log.write({ hardState: hardState(i, vote, 0) });
    }
    await log.close();
    const names = readdirSync(dir).filter((name) => name.endsWith('.wal'));
    expect(names.length).toBeGreaterThan(5);
    for (const name of names.slice(0, -1)) {
      const path = join(dir, name);
      const bytes = readFileSync(path);
      const last = recordOffsets(path).at(-2) as number;
      writeFileSync(path, Buffer.from(bytes).fill(0, last));
      expectRefused(`zeroed in ${name}`);
      truncateSync(path, last);
      expectRefused(`truncated ${name}`);
      writeFileSync(path, bytes);
    }
    expect(open().loaded.entries).toHaveLength(150);
  });

  it('fails with ERR_CORRUPT if a valid record is at the wrong offset', async () => {
    await prepare(Array.from({ length: 10 }, (_, i) => [entry(i + 1, 1, 40)]));
    const path = lastSegment();
    const offsets = recordOffsets(path).slice(-8);
    restore();
    const bytes = readFileSync(path);
    const copy = Buffer.from(bytes.subarray(offsets[1], offsets[2]));
    copy.copy(bytes, offsets[3]);
    writeFileSync(path, bytes);
    expectRefused('misdirected');
  });

  it('fails with ERR_CORRUPT if segments are swapped or duplicated', async () => {
    await prepare(Array.from({ length: 120 }, (_, i) => [entry(i + 1, 1, 400)]));
    const [one, two] = [join(dir, segmentName(1)), join(dir, segmentName(2))];
    const [first, second] = [readFileSync(one), readFileSync(two)];
    writeFileSync(one, second);
    writeFileSync(two, first);
    expectRefused('swapped');
    restore();
    writeFileSync(two, first);
    expectRefused('copied');
  });

  it('fails with ERR_STORAGE, not ERR_CORRUPT, if it has a newer format version', async () => {
    await prepare([[entry(1)]]);
    const path = join(dir, segmentName(1));
    const bytes = fs.readFile(path);
    const { sealRecord, previousAt } = await import('../../src/log/format.js');
    const view = viewOf(bytes);
    view.setUint32(headerBytes + 8, 99, true);
    sealRecord(bytes, view, 0, { sequence: 1, offset: 0 }, 0, previousAt(view, 0));
    writeFileSync(path, bytes);
    expect(open).toThrow(
      expect.objectContaining({ code: 'ERR_STORAGE', message: expect.stringContaining('99') as string }),
    );
  });
});

it('a short read of a segment fails with ERR_STORAGE instead of truncating the log', () => {
  const disk = new MemoryDisk({ random: new SeededRandom(3), schedule: () => undefined });
  const log = new LogUnderTest(disk.files, '/log');
  for (let index = 1; index <= 20; index++) log.write({ entries: [entry(index, 1, 100)] });
  for (let i = 0; i < 20; i++) {
    disk.saboteur = (operation) =>
      operation.startsWith('read') && operation !== 'readdir' ? { kind: 'short' } : undefined;
    expect(() => new LogUnderTest(disk.files, '/log')).toThrow(expect.objectContaining({ code: 'ERR_STORAGE' }));
    disk.saboteur = undefined;
    expect(new LogUnderTest(disk.files, '/log').loaded.entries).toHaveLength(20);
  }
});
