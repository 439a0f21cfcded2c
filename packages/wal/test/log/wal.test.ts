import { readdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeEach, describe, expect, it } from 'vitest';
import { backlogBytesMax, Wal } from '../../src/log/wal.js';
import { InlineWalRunner } from '../../src/log/inline-wal-runner.js';
import { entryDataBytesMax } from '../../src/log/payloads.js';
import { entries, entry, hardState, LogUnderTest, noConf, owner, type LogOptions } from './log-under-test.js';
import { temporaryPaths } from '@coterie/test-support/temporary-paths';
import { trackedFiles } from '../files/tracked-files.js';

const { fs } = trackedFiles();
const fresh = temporaryPaths();
let dir: string;
beforeEach(() => void (dir = fresh()));

const open = (options?: LogOptions): LogUnderTest => new LogUnderTest(fs, dir, options);
const segments = (): string[] => readdirSync(dir).filter((name) => name.endsWith('.wal'));

async function reopen(log: LogUnderTest, options?: LogOptions): Promise<LogUnderTest> {
  await log.close();
  return open(options);
}

describe('a log', () => {
  it('keeps its entries and accepts appends when it is reopened with another segment size', async () => {
    let log = open({ segmentBytes: 1 << 16 });
    for (let i = 1; i <= 200; i++) log.write({ entries: [entry(i, 1, 700)] });
    log = await reopen(log, { segmentBytes: 4096 });
    for (let i = 201; i <= 220; i++) log.write({ entries: [entry(i, 1, 700)] });
    expect((await reopen(log)).loaded.entries).toEqual(entries(1, 220, 1, 700));
  });
});

describe('group commit', () => {
  it('uses one sync for all appends that arrived during the previous sync', () => {
    const log = open();
    log.append({ entries: entries(1, 1) });
    log.time.step(); // the first is being written
    for (let i = 2; i <= 50; i++) log.append({ entries: entries(i, 1) });
    log.time.run();
    expect(log.done).toEqual(Array.from({ length: 50 }, (_, i) => i + 1));
    expect(log.wal.syncCount).toBe(2);
  });

  it('never calls back synchronously from append, and counts pending bytes in backlogBytes', () => {
    const log = open();
    log.append({ entries: [entry(1, 1, 1000)] });
    expect(log.done).toEqual([]);
    expect(log.wal.backlogBytes).toBeGreaterThan(1000);
    log.time.run();
    expect(log.wal.backlogBytes).toBe(0);
  });
});

it('a snapshot mark sets a reopened log’s start and commit index, and keeps the entries of its batch', async () => {
  const log = open();
  log.write({ snapshot: { index: 9, term: 2, conf: noConf, size: 0 }, entries: entries(10, 2, 2) });
  const { loaded } = await reopen(log);
  expect(loaded.start).toEqual({ index: 9, term: 2 });
  expect(loaded.hardState.commit).toBe(9);
  expect(loaded.entries).toEqual(entries(10, 2, 2));
});

describe('release', () => {
  it('deletes the segments below the released index, and advances the start of the log', async () => {
    let log = open();
    for (let i = 1; i <= 100; i++) log.write({ entries: [entry(i, 1, 300)], hardState: hardState(1, 1, i) });
    const before = segments();
    log.wal.release({ index: 60, term: 1 });
    log.wal.release({ index: 60, term: 1 });
    log.wal.release({ index: 10, term: 1 });
    log.time.run();
    const after = segments();
    expect(after.length).toBeLessThan(before.length * 0.6);
    expect(before.slice(-after.length)).toEqual(after);
    log = await reopen(log);
    expect(log.loaded).toEqual({
      hardState: hardState(1, 1, 100),
      start: { index: 60, term: 1 },
      entries: entries(61, 40, 1, 300),
    });
    // After a restart, release up to the very end of the log.
    log.wal.release({ index: 100, term: 1 });
    log.time.run();
    expect(segments()).toHaveLength(1);
    log = await reopen(log);
    expect(log.loaded.start).toEqual({ index: 100, term: 1 });
    log.write({ entries: entries(101, 1) });
    expect((await reopen(log)).loaded.entries).toEqual(entries(101, 1));
  });

  it('preserves the hard state, start and configuration that deleted segments recorded', async () => {
    let log = open();
    const conf = { ...noConf, voters: [8] };
    log.write({ snapshot: { index: 5, term: 3, conf, size: 1 }, hardState: hardState(3, 9, 5) });
    for (let i = 6; i <= 30; i++) log.write({ entries: [entry(i, 3, 300)] });
    log.wal.release({ index: 30, term: 3 });
    log.time.run();
    // The segments with the last hard state, the mark and the release itself go as well, once they are full.
    for (let i = 31; i <= 60; i++) log.write({ entries: [entry(i, 3, 300)] });
    const path = join(dir, segments()[0] as string);
    expect(fs.readFile(path).length).toBe(4096);
    expect(segments()[0]).not.toBe('0000000000000001.wal');
    log = await reopen(log);
    expect(log.loaded.start).toEqual({ index: 30, term: 3 });
    expect(log.loaded.hardState).toEqual(hardState(3, 9, 30));
    expect(log.loaded.conf).toEqual(conf);
    expect(log.loaded.entries).toEqual(entries(31, 30, 3, 300));
  });

  it('keeps a segment that still holds unreleased entries', async () => {
    const log = open();
    for (let i = 1; i <= 30; i++) log.write({ entries: [entry(i, 1, 300)] });
    const before = segments();
    log.wal.release({ index: 1, term: 1 });
    log.time.run();
    expect(segments()).toEqual(before);
    const { loaded } = await reopen(log);
    expect(loaded.entries).toEqual(entries(2, 29, 1, 300));
  });

  it('deletes segments even under continuous appends', async () => {
    const log = open();
    for (let i = 1; i <= 300; i++) {
      log.append({ entries: [entry(i, 1, 300)], hardState: hardState(1, 1, i) });
      if (i % 20 === 0) log.wal.release({ index: i - 10, term: 1 });
      while (log.done.length < i - 2) log.time.step();
    }
    expect(segments().length).toBeLessThan(8);
    log.time.run();
    expect((await reopen(log)).loaded.entries).toEqual(entries(291, 10, 1, 300));
  });
});

describe('the log refuses', () => {
  it('to open another owner’s directory, and leaves it intact', async () => {
    const log = open();
    log.write({ entries: entries(1, 1) });
    await log.close();
    expect(() => open({ metadata: Uint8Array.of(1) })).toThrow(
      expect.objectContaining({ code: 'ERR_DATA_DIR_MISMATCH' }),
    );
    expect(open().loaded.entries).toHaveLength(1);
  });

  it('to open the directory of another Raft group', async () => {
    const log = open({ group: 3 });
    log.write({ entries: entries(1, 1) });
    await log.close();
    expect(() => open()).toThrow(expect.objectContaining({ code: 'ERR_CORRUPT' }));
  });

  it('to open a directory without a log if create is false', () => {
    expect(() => open({ create: false })).toThrow(expect.objectContaining({ code: 'ERR_STORAGE' }));
    fs.mkdir(dir);
    expect(() => open({ create: false })).toThrow(expect.objectContaining({ code: 'ERR_CORRUPT' }));
    expect(readdirSync(dir)).toEqual([]);
  });

  it('to open if there is a gap between entries', async () => {
    const log = open();
    log.write({ entries: entries(1, 3) });
    log.write({ entries: entries(5, 1) });
    await log.close();
    expect(() => open()).toThrow(/lacks entries 4 to 4/);
  });

  it('to open if committed entries are missing', async () => {
    const log = open();
    log.write({ entries: entries(1, 3), hardState: hardState(1, 1, 7) });
    await log.close();
    expect(() => open()).toThrow(/lacks entries 4 to 7/);
  });

  it('to open if its first segment or a middle one is missing', async () => {
    const log = open();
    for (let i = 1; i <= 100; i++) log.write({ entries: [entry(i, 1, 300)] });
    await log.close();
    const names = segments();
    for (const missing of [0, 1, 5]) {
      const path = join(dir, names[missing] as string);
      const bytes = fs.readFile(path);
      rmSync(path);
      expect(() => open()).toThrow(expect.objectContaining({ code: 'ERR_CORRUPT' }));
      writeFileSync(path, bytes);
    }
    expect(open().loaded.entries).toHaveLength(100);
  });

  it('invalid values of segmentBytes, group and metadata', () => {
    const runner = new InlineWalRunner({ fs, schedule: () => undefined });
    const options = { dir, fs, runner, metadata: owner };
    for (const wrong of [
      { segmentBytes: 4095 },
      { segmentBytes: 2 ** 31 },
      { segmentBytes: 5000.5 },
      { group: -1 },
      { group: 2 ** 32 },
      { metadata: new Uint8Array(70_000) },
    ]) {
      expect(() => Wal.open({ ...options, ...wrong })).toThrow(
        expect.objectContaining({ code: 'ERR_INVALID_ARGUMENT' }),
      );
    }
  });

  it('an oversized entry with ERR_TOO_LARGE, and an oversized backlog with an invariant error', () => {
    const log = open();
    const huge = { index: 1, term: 1, kind: 'normal' as const, data: new Uint8Array(entryDataBytesMax + 1) };
    expect(() => log.append({ entries: [huge] })).toThrow(
      expect.objectContaining({ code: 'ERR_TOO_LARGE', limit: entryDataBytesMax }),
    );
    expect(log.wal.backlogBytes).toBe(0);
    log.append({ entries: [entry(1, 1, new Uint8Array(backlogBytesMax - 1000))] });
    expect(() => log.append({ entries: [entry(2, 1, 1000)] })).toThrow(/backlog of the log is bounded/);
  });
});

describe('close', () => {
  it('waits for pending appends, refuses later ones, and can be called twice', async () => {
    const log = open();
    log.append({ entries: entries(1, 5) });
    const closed = log.wal.close();
    log.append({ entries: entries(6, 1) });
    log.wal.release({ index: 1, term: 1 });
    log.time.run();
    await closed;
    await log.wal.close();
    log.append({ entries: entries(6, 1) });
    await Promise.resolve();
    expect(log.done).toEqual([1]);
    expect(log.errors).toEqual(Array(2).fill(expect.objectContaining({ code: 'ERR_CLOSED' })));
    expect(open().loaded.entries).toEqual(entries(1, 5));
  });

  it('creates no directory if the log was never loaded', async () => {
    const runner = new InlineWalRunner({ fs, schedule: () => undefined });
    await Wal.open({ dir, fs, runner, metadata: owner }).close();
    expect(fs.exists(dir)).toBe(false);
  });

  it('abandon fails pending appends, and keeps the acknowledged entries', () => {
    const log = open();
    log.write({ entries: entries(1, 1) });
    log.append({ entries: entries(2, 1) });
    log.wal.abandon();
    log.time.run();
    expect(log.done).toEqual([1]);
    expect(log.errors).toEqual([expect.objectContaining({ code: 'ERR_CLOSED', outcome: 'unknown' })]);
    expect(open().loaded.entries).toHaveLength(1);
  });
});
