import fs from 'node:fs';
import path from 'node:path';
import { sameLock } from '@coterie/transport-ws/local';
import { expect, it, onTestFinished, vi } from 'vitest';
import { temporaryFolder } from '../../coterie/test/thread/threaded.js';

it.each([0n, 1n])('a lock stays the same if its inode number grows by %s at each check', (step) => {
  const dataDir = temporaryFolder();
  const file = path.join(dataDir, 'lock', 'LOCK');
  fs.mkdirSync(path.dirname(file));
  fs.writeFileSync(file, '');
  const { statSync } = fs;
  let ino = 0n;
  const unstable = (...args: Parameters<typeof statSync>): unknown => {
    const stats = statSync(...args);
    return stats && Object.assign(stats, { ino: (ino += step) });
  };
  const spy = vi.spyOn(fs, 'statSync').mockImplementation(unstable as typeof statSync);
  onTestFinished(() => spy.mockRestore());
  const same = sameLock(dataDir);
  expect(same()).toBe(true);
  fs.rmSync(file);
  expect(same()).toBe(false);
});
