import { SeededRandom } from '@coterie/raft/testing';
import { expect, test } from 'vitest';
import { MemoryDisk } from '../../src/files/memory-disk.js';
import { segmentName, sequenceOf } from '../../src/log/format.js';
import { entry, hardState, LogUnderTest } from './log-under-test.js';

/** A log on a disk where the files in `held` cannot be removed or renamed, as on Windows beside a virus scanner. */
class Scanned {
  readonly held = new Set<string>();
  readonly disk: MemoryDisk;
  log: LogUnderTest;
  index = 0;

  constructor(seed = 1) {
    this.disk = new MemoryDisk({ random: new SeededRandom(seed), schedule: () => undefined, ignoreCase: true });
    this.disk.saboteur = (operation, path) =>
      (operation === 'unlink' || operation === 'rename') && this.held.has(path.replace('/log/', ''))
        ? { kind: 'error', code: 'EBUSY' }
        : undefined;
    this.log = new LogUnderTest(this.disk.files, '/log');
  }

  get segments(): number[] {
    return this.disk.files.readdir('/log').flatMap((name) => sequenceOf(name) ?? []);
  }

  write(count: number): void {
    for (let i = 0; i < count; i++) {
      this.log.append({ entries: [entry(++this.index, 1, 300)], hardState: hardState(1, 1, this.index) });
      this.pass(20);
    }
    expect(this.log.errors).toEqual([]);
  }

  release(): void {
    this.log.wal.release({ index: this.index, term: 1 });
    this.write(1);
  }

  pass(ms: number): void {
    const { time } = this.log;
    let over = false;
    time.schedule(ms, () => (over = true));
    while (!over) time.step();
  }

  crashAndReopen(): void {
    this.log.runner.abandon();
    this.disk.crash();
    this.log = new LogUnderTest(this.disk.files, '/log');
    expect(this.log.loaded.entries.at(-1)?.index).toBe(this.index);
  }
}

test('deletion of released segments stops at the first busy file, and resumes once that file is free', () => {
  const scanned = new Scanned();
  scanned.write(60);
  scanned.held.add(segmentName(2));
  scanned.release();
  scanned.write(60);
  const { segments } = scanned;
  expect(segments).toEqual(segments.map((_, i) => 2 + i));

  scanned.release();
  scanned.held.clear();
  scanned.pass(2000);
  expect(scanned.segments.length).toBeLessThanOrEqual(2);
  scanned.crashAndReopen();
});

test('the last segment grows while the next one cannot be renamed, also across a restart', () => {
  const scanned = new Scanned();
  scanned.write(5);
  scanned.held.add('next.tmp');
  scanned.write(40);
  scanned.crashAndReopen();
  scanned.write(10);
  expect(scanned.segments).toEqual([1]);

  scanned.held.clear();
  scanned.write(1);
  expect(scanned.segments).toEqual([1, 2]);
  scanned.crashAndReopen();
});

test('the next segment’s temporary file is reused, not recreated, after its rename fails with EBUSY', () => {
  const scanned = new Scanned();
  scanned.write(5);
  const operations: string[] = [];
  scanned.disk.saboteur = (operation, path) => {
    if (path.endsWith('next.tmp')) operations.push(operation);
    return operation === 'rename' ? { kind: 'error', code: 'EBUSY' } : undefined;
  };
  scanned.write(20);
  expect(operations).toContain('rename');
  expect(operations).not.toContain('open');
  scanned.disk.saboteur = undefined;
  scanned.write(2);
  expect(scanned.segments).toEqual([1, 2]);
  scanned.crashAndReopen();
});

test('opening a log skips a released segment that is listed but vanishes before it is read', () => {
  const scanned = new Scanned();
  scanned.write(30);
  scanned.held.add(segmentName(1));
  scanned.release();
  // Windows lists such a file until the other program closes it.
  scanned.disk.saboteur = (operation, path) => {
    if (operation !== 'open' || !path.endsWith(segmentName(1))) return undefined;
    scanned.disk.saboteur = undefined;
    scanned.disk.files.unlink(path);
    return undefined;
  };
  scanned.crashAndReopen();
  expect(scanned.segments[0]).toBe(2);
});

test('a log closes all its files and can be reopened even if its temporary segment file is busy', async () => {
  const scanned = new Scanned();
  scanned.write(5);
  scanned.held.add('next.tmp');
  await scanned.log.close();
  expect(scanned.disk.openFiles).toBe(0);
  scanned.crashAndReopen();
});

test('no acknowledged entry is lost under randomly busy files, log releases and power losses', () => {
  for (let seed = 0; seed < 20; seed++) {
    const scanned = new Scanned(seed);
    const random = new SeededRandom(seed);
    for (let step = 0; step < 30; step++) {
      scanned.held.clear();
      for (const name of scanned.disk.files.readdir('/log')) if (random.nextInt(3) === 0) scanned.held.add(name);
      scanned.write(1 + random.nextInt(12));
      if (random.nextInt(3) === 0) scanned.release();
      if (random.nextInt(4) === 0) scanned.crashAndReopen();
    }
    expect(scanned.segments[0]).toBeGreaterThan(1);
  }
});
