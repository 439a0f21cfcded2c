import { lacks } from '@coterie/test-support/requirements';
import { temporaryPaths } from '@coterie/test-support/temporary-paths';
import { expect, test } from 'vitest';
import { kinds, sweep } from './fault-sweep.js';

const fresh = temporaryPaths();

test.skipIf(lacks('signals', 'openFileRemoval')).each(kinds)(
  '%s: the process may be killed at any call',
  async (kind) => {
    expect(await sweep(fresh(), kind, ['kill'])).toBeGreaterThan(3);
  },
  240_000,
);

test.skipIf(lacks('openFileRemoval'))('s3 in parts: any call may fail or stall', { timeout: 240_000 }, async () => {
  expect(await sweep(fresh(), 's3 in parts', ['fail', 'fail afterwards', 'stall', 'lie'])).toBeGreaterThan(12);
});
