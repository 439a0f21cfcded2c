import { promises as fs, type StatsFs } from 'node:fs';
import { expect, it, onTestFinished, vi } from 'vitest';
import { DiskMeter } from '../../src/metrics/system-disk.js';

it('disk size and free space are computed from the frsize of statfs, not from its bsize', async () => {
  const told = { type: 1, blocks: 1000, bavail: 100, bsize: 1 << 20, frsize: 4096 };
  const statfs = vi.spyOn(fs, 'statfs').mockResolvedValue(told as unknown as StatsFs);
  onTestFinished(() => statfs.mockRestore());
  expect(await new DiskMeter('no-such-directory').read()).toMatchObject({
    coterie_disk_available_bytes: [{ value: 100 * 4096 }],
    coterie_disk_size_bytes: [{ value: 1000 * 4096 }],
  });
});
