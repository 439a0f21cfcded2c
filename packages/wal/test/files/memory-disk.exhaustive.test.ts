import { SeededRandom, VirtualTime } from '@coterie/raft/testing';
import { describe, expect, it } from 'vitest';
import { writeFileAtomically } from '../../src/files/file-system.js';
import { MemoryDisk, SimulatedStop, type MemoryDiskOptions } from '../../src/files/memory-disk.js';

function diskOf(seed: number, options: Partial<MemoryDiskOptions> = {}): { disk: MemoryDisk; time: VirtualTime } {
  const time = new VirtualTime();
  const schedule = (ms: number, fn: () => void): void => time.schedule(ms, fn);
  return { disk: new MemoryDisk({ random: new SeededRandom(seed), schedule, ...options }), time };
}
const filled = (length: number, value: number): Uint8Array => new Uint8Array(length).fill(value);
/** What each sector of a file begins with. */
const sectors = (bytes: Uint8Array): number[] =>
  Array.from({ length: Math.ceil(bytes.length / 512) }, (_, i) => bytes[i * 512] as number);

/** A file that is durable under its name. */
function synced(disk: MemoryDisk, path: string, bytes: Uint8Array): number {
  const file = disk.files.open(path, 'create');
  disk.files.write(file, bytes, 0);
  disk.files.datasync(file);
  disk.files.syncDirectory('/');
  return file;
}

describe('a simulated power loss on a memory disk', () => {
  it('keeps everything synced and leaves any mixture of the unsynced sectors', () => {
    const mixtures = new Set<string>();
    for (let seed = 0; seed < 200; seed++) {
      const { disk } = diskOf(seed);
      const file = synced(disk, '/a', filled(4 * 512, 1));
      disk.files.write(file, filled(2 * 512, 2), 512);
      disk.files.write(file, filled(512, 3), 1024);
      disk.crash();
      const found = sectors(disk.files.readFile('/a'));
      expect([found[0], found[3]]).toEqual([1, 1]);
      expect(found[1]).toBeOneOf([1, 2]);
      expect(found[2]).toBeOneOf([1, 2, 3]);
      mixtures.add(found.join());
    }
    expect(mixtures.size).toBe(6);
  });

  it('after an unsynced append leaves the file at its old or new size, with zeros in lost sectors', () => {
    const seen = new Set<string>();
    for (let seed = 0; seed < 200; seed++) {
      const { disk } = diskOf(seed);
      const file = synced(disk, '/a', filled(512, 1));
      disk.files.write(file, filled(1024, 2), 512);
      disk.crash();
      seen.add(sectors(disk.files.readFile('/a')).join());
    }
    expect([...seen].sort()).toEqual(['1', '1,0,0', '1,0,2', '1,2,0', '1,2,2']);
  });

  it('may undo renames and removals that no directory sync covered, but a rename stays atomic', () => {
    const found = new Set<string>();
    for (let seed = 0; seed < 200; seed++) {
      const { disk } = diskOf(seed);
      disk.files.close(synced(disk, '/old', filled(1, 1)));
      disk.files.close(synced(disk, '/gone', filled(1, 1)));
      disk.files.rename('/old', '/new');
      disk.files.unlink('/gone');
      disk.crash();
      const names = disk.files.readdir('/');
      // A rename is atomic: one of its two names, always.
      expect(names.filter((name) => name === 'old' || name === 'new')).toHaveLength(1);
      found.add(names.join());
    }
    expect([...found].sort()).toEqual(['gone,new', 'gone,old', 'new', 'old']);
  });

  it('at any step of writeFileAtomically leaves either the old or the new content', () => {
    const outcomes = new Set<number>();
    for (let call = 1; call < 20; call++) {
      for (let seed = 0; seed < 20; seed++) {
        const { disk } = diskOf(seed);
        writeFileAtomically(disk.files, '/CURRENT', filled(700, 1));
        disk.stopAtCall(call);
        let whole = true;
        try {
          writeFileAtomically(disk.files, '/CURRENT', filled(900, 2));
        } catch (error) {
          expect(error).toBeInstanceOf(SimulatedStop);
          whole = false;
        }
        disk.crash();
        const content = disk.files.readFile('/CURRENT');
        expect(content).toEqual(content[0] === 1 ? filled(700, 1) : filled(900, 2));
        if (whole) expect(content[0]).toBe(2);
        outcomes.add(content[0] as number);
      }
    }
    expect(outcomes).toEqual(new Set([1, 2]));
  });

  it('leaves the same bytes for the same seed', () => {
    const run = (): Uint8Array => {
      const { disk } = diskOf(7);
      const file = synced(disk, '/a', filled(9 * 512, 1));
      disk.files.write(file, filled(8 * 512, 2), 300);
      disk.crash();
      return disk.files.readFile('/a');
    };
    expect(run()).toEqual(run());
  });
});

describe('a simulated process kill on a memory disk', () => {
  it('keeps unsynced writes and invalidates open file handles', () => {
    const { disk } = diskOf(1);
    const file = disk.files.open('/a', 'create');
    disk.files.write(file, filled(600, 5), 0);
    disk.kill();
    expect(disk.files.readFile('/a')).toEqual(filled(600, 5));
    expect(() => disk.files.write(file, filled(1, 1), 0)).toThrow(expect.objectContaining({ code: 'EBADF' }));
  });

  it('cancels the callback of a background write, which may or may not have taken effect', () => {
    const effects = new Set<boolean>();
    for (let seed = 0; seed < 20; seed++) {
      const { disk, time } = diskOf(seed);
      const file = disk.files.open('/a', 'create');
      disk.background.write(file, filled(3, 9), 0, () => expect.unreachable());
      disk.kill();
      time.run();
      effects.add(disk.files.readFile('/a').length === 3);
    }
    expect(effects.size).toBe(2);
  });
});

describe('a memory disk with faults', () => {
  it('fails writes and syncs at random with EIO, and counts the failures', () => {
    const { disk } = diskOf(3, { faults: { writeError: 0.5, syncError: 0.5 } });
    const file = disk.files.open('/a', 'create');
    for (let i = 0; i < 40; i++) {
      for (const act of [() => disk.files.write(file, filled(5, 1), 0), () => disk.files.datasync(file)]) {
        try {
          act();
        } catch (error) {
          expect(error).toMatchObject({ code: 'EIO' });
        }
      }
    }
    expect(disk.counters.writeErrors).toBeGreaterThan(5);
    expect(disk.counters.syncErrors).toBeGreaterThan(5);
  });

  it('can lose data in a crash after a failed sync, even if a later sync and reads succeeded', () => {
    let lost = 0;
    for (let seed = 0; seed < 40; seed++) {
      const { disk } = diskOf(seed);
      const file = synced(disk, '/a', filled(512, 1));
      disk.files.write(file, filled(512, 2), 0);
      disk.failNext('datasync', 'EIO');
      expect(() => disk.files.datasync(file)).toThrow(expect.objectContaining({ code: 'EIO' }));
      disk.files.datasync(file);
      expect(disk.files.readFile('/a')).toEqual(filled(512, 2));
      disk.crash();
      if (disk.files.readFile('/a')[0] === 1) lost++;
    }
    expect(lost).toBeGreaterThan(5);
  });

  it('throws ENOSPC for a write beyond its capacity', () => {
    const { disk } = diskOf(1, { capacityBytes: 1000 });
    const file = disk.files.open('/a', 'create');
    disk.files.write(file, filled(1000, 1), 0);
    expect(() => disk.files.write(file, filled(1, 1), 1000)).toThrow(expect.objectContaining({ code: 'ENOSPC' }));
    disk.files.write(file, filled(10, 2), 5);
    expect(disk.counters.noSpace).toBe(1);
    disk.files.truncate(file, 0);
    disk.files.write(file, filled(1000, 1), 0);
  });

  it('keeps a flipped bit across a crash', () => {
    const { disk } = diskOf(1);
    synced(disk, '/a', filled(8, 0));
    const bit = disk.flipBit('/a');
    disk.crash();
    const expected = filled(8, 0);
    expected[bit >>> 3] = 1 << (bit & 7);
    expect(disk.files.readFile('/a')).toEqual(expected);
  });
});

describe('background operations of a memory disk', () => {
  it('take effect and call back after their latency in virtual time', () => {
    const { disk, time } = diskOf(1, { latencyMs: (operation, bytes) => (operation === 'write' ? bytes : 1) });
    const log: string[] = [];
    disk.background.mkdir('/d', () => {
      disk.background.open('/d/a', 'create', (_error, file) => {
        disk.background.write(file as number, filled(50, 1), 0, () => log.push(`written ${time.now}`));
        disk.background.size(file as number, (_e, size) => log.push(`size ${size} at ${time.now}`));
      });
    });
    disk.background.unlink('/none', (error) => log.push((error as NodeJS.ErrnoException).code as string));
    expect(log).toEqual([]);
    time.run();
    expect(log).toEqual(['ENOENT', 'size 0 at 3', 'written 52']);
  });
});
