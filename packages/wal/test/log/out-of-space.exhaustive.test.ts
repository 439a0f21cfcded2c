import { SeededRandom } from '@coterie/raft/testing';
import { describe, expect, it } from 'vitest';
import { MemoryDisk } from '../../src/files/memory-disk.js';
import { entry, entries, hardState, LogUnderTest } from './log-under-test.js';

const newDisk = (): MemoryDisk => new MemoryDisk({ random: new SeededRandom(5), schedule: () => undefined });

/** Lets time pass although the log tries again for ever. */
function pass(log: LogUnderTest, ms: number): void {
  const end = log.time.now + ms;
  while (log.time.now < end && log.time.step());
}

describe('a log on a full disk', () => {
  it('sets outOfSpace while accepted entries still fit, and clears it when space is free again', () => {
    const disk = newDisk();
    const log = new LogUnderTest(disk.files, '/log');
    disk.capacityBytes = 4096 + 100;
    let index = 0;
    while (!log.wal.outOfSpace) {
      log.append({ entries: [entry(++index, 1, 100)] });
      pass(log, 10);
      expect(index).toBeLessThan(40);
    }
    log.append({ entries: [entry(++index, 1, 100)] });
    pass(log, 5000);
    expect(log.done).toHaveLength(index);
    expect(log.wal.outOfSpace).toBe(true);
    // Nothing of the next segment was kept: it would take space that others need.
    expect(disk.files.readdir('/log')).toEqual(['0000000000000001.wal']);

    disk.capacityBytes = 1 << 20;
    pass(log, 2000);
    expect(log.wal.outOfSpace).toBe(false);
    for (let i = 0; i < 100; i++) log.write({ entries: [entry(++index, 1, 100)] });
    expect(log.errors).toEqual([]);
    expect(new LogUnderTest(disk.files, '/log').loaded.entries).toHaveLength(index);
  });

  it('clears outOfSpace once released segments free enough space', () => {
    const disk = newDisk();
    const log = new LogUnderTest(disk.files, '/log');
    disk.capacityBytes = 3 * 4096;
    let index = 0;
    while (!log.wal.outOfSpace) {
      log.append({ entries: [entry(++index, 1, 100)], hardState: hardState(1, 1, index) });
      pass(log, 50);
    }
    log.wal.release({ index, term: 1 });
    pass(log, 5000);
    expect(log.wal.outOfSpace).toBe(false);
    for (let i = 0; i < 60; i++) {
      log.append({ entries: [entry(++index, 1, 100)], hardState: hardState(1, 1, index) });
      pass(log, 50);
      if (i % 5 === 0) log.wal.release({ index, term: 1 });
    }
    expect(log.errors).toEqual([]);
  });

  it('fails appends with ERR_STORAGE once a new segment is needed, and loses no acknowledged entry', () => {
    const disk = newDisk();
    const log = new LogUnderTest(disk.files, '/log');
    disk.capacityBytes = 4096 + 100;
    for (let index = 1; index < 100; index++) {
      log.append({ entries: [entry(index, 1, 100)] });
      pass(log, 10);
    }
    expect(log.errors[0]).toMatchObject({
      code: 'ERR_STORAGE',
      message: expect.stringContaining('no space') as string,
    });
    expect(log.done.length).toBeGreaterThan(10);
    disk.capacityBytes = Infinity;
    disk.crash();
    const again = new LogUnderTest(disk.files, '/log');
    expect(again.loaded.entries.length).toBeGreaterThanOrEqual(log.done.length);
    expect(again.loaded.entries.slice(0, log.done.length)).toEqual(entries(1, log.done.length, 1, 100));
  });

  it('cannot be created: it throws ERR_STORAGE and leaves no files', () => {
    const disk = newDisk();
    disk.capacityBytes = 1000;
    expect(() => new LogUnderTest(disk.files, '/log')).toThrow(expect.objectContaining({ code: 'ERR_STORAGE' }));
    expect(disk.files.readdir('/log')).toEqual([]);
  });
});

describe('a process that is out of file descriptors', () => {
  it('keeps appending to the current segment, and starts a new one once it can open files', () => {
    const disk = newDisk();
    const log = new LogUnderTest(disk.files, '/log');
    disk.saboteur = (operation) => (operation === 'open' ? { kind: 'error', code: 'EMFILE' } : undefined);
    let index = 0;
    while (index < 200) {
      log.append({ entries: [entry(++index, 1, 100)] });
      pass(log, 10);
    }
    expect(log.done).toHaveLength(index);
    expect(log.wal.outOfSpace).toBe(false);
    expect(disk.files.readdir('/log')).toEqual(['0000000000000001.wal']);

    disk.saboteur = undefined;
    while (index < 300) {
      log.append({ entries: [entry(++index, 1, 100)] });
      pass(log, 10);
    }
    expect(log.errors).toEqual([]);
    expect(disk.files.readdir('/log').length).toBeGreaterThan(2);
    disk.crash();
    expect(new LogUnderTest(disk.files, '/log').loaded.entries).toEqual(entries(1, index, 1, 100));
  });

  it('loses no entries if any single open fails with ENFILE', () => {
    for (let after = 0; after < 12; after++) {
      const disk = newDisk();
      const log = new LogUnderTest(disk.files, '/log');
      let opened = 0;
      disk.saboteur = (operation) =>
        operation === 'open' && opened++ === after ? { kind: 'error', code: 'ENFILE' } : undefined;
      for (let index = 1; index <= 300; index += 3) log.append({ entries: entries(index, 3, 1, 100) });
      pass(log, 5000);
      expect(log.errors).toEqual([]);
      expect(opened).toBeGreaterThan(after);
      expect(new LogUnderTest(disk.files, '/log').loaded.entries).toEqual(entries(1, 300, 1, 100));
    }
  });

  it('cannot create a log, and the error names the lack of file descriptors', () => {
    const disk = newDisk();
    disk.failNext('open', 'EMFILE');
    expect(() => new LogUnderTest(disk.files, '/log')).toThrow(/no file descriptor/);
  });
});

describe('segment preallocation', () => {
  it('fills the next segment before it is needed, so that commits do not wait for it', () => {
    const disk = newDisk();
    const log = new LogUnderTest(disk.files, '/log', { segmentBytes: 1 << 16 });
    let index = 0;
    while (!disk.files.exists('/log/0000000000000002.wal')) {
      log.append({ entries: [entry(++index, 1, 1000)] });
      const next = '/log/next.tmp';
      // The current segment is half used, and the next one is fully allocated.
      if (index === 40) expect(disk.files.readFile(next).length).toBe(1 << 16);
      log.time.run();
    }
    expect(index).toBeGreaterThan(60);
  });

  it('has prepared over 90 percent of the next segment when it is needed, even under continuous appends', () => {
    const disk = newDisk();
    const log = new LogUnderTest(disk.files, '/log', { segmentBytes: 1 << 22 });
    let index = 0;
    let prepared = 0;
    while (!disk.files.exists('/log/0000000000000002.wal')) {
      if (disk.files.exists('/log/next.tmp')) prepared = disk.files.readFile('/log/next.tmp').length;
      for (let i = 0; i < 8; i++) log.append({ entries: [entry(++index, 1, new Uint8Array(16_000))] });
      while (log.done.length < index - 4) log.time.step();
    }
    expect(prepared).toBeGreaterThan((1 << 22) * 0.9);
  });
});
