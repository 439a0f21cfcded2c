import { logStorageSuite, SeededRandom } from '@coterie/raft/testing';
import { describe, it } from 'vitest';
import { nodeFileSystem } from '../../src/files/node-files.js';
import { MemoryDisk } from '../../src/files/memory-disk.js';
import { InlineWalRunner } from '../../src/log/inline-wal-runner.js';
import { ThreadWalRunner } from '../../src/log/thread-wal-runner.js';
import { Wal } from '../../src/log/wal.js';
import { owner } from './log-under-test.js';
import { temporaryPaths } from '@coterie/test-support/temporary-paths';

const fresh = temporaryPaths();

describe('Wal with a worker thread', () => {
  logStorageSuite(async () => {
    const dir = fresh();
    const open = (): Wal =>
      Wal.open({ dir, fs: nodeFileSystem, runner: new ThreadWalRunner(), metadata: owner, segmentBytes: 4096 });
    return { open };
  }, it);
});

describe('Wal without a worker thread', () => {
  logStorageSuite(async () => {
    let life = 0;
    /** Pending callbacks end with the simulated process. */
    const schedule = (_ms: number, fn: () => void): void => {
      const mine = life;
      setImmediate(() => mine === life && fn());
    };
    const disk = new MemoryDisk({ random: new SeededRandom(1), schedule });
    const open = (): Wal => {
      const runner = new InlineWalRunner({ fs: disk.files, schedule });
      return Wal.open({ dir: 'log', fs: disk.files, runner, metadata: owner, segmentBytes: 4096 });
    };
    const crash = async (): Promise<void> => {
      life++;
      disk.crash();
    };
    return { open, crash, breakDisk: () => disk.failNext('datasync', 'EIO') };
  }, it);
});
