import { lacks } from '@coterie/test-support/requirements';
import { temporaryPaths } from '@coterie/test-support/temporary-paths';
import { expect, test } from 'vitest';
import { kinds, sweep } from './fault-sweep.js';

const fresh = temporaryPaths();

test.skipIf(lacks('openFileRemoval')).each(kinds.filter((kind) => kind !== 's3 in parts'))(
  '%s: any call may fail or stall',
  async (kind) => {
    expect(await sweep(fresh(), kind, ['fail', 'fail afterwards', 'stall', 'lie'])).toBeGreaterThan(12);
  },
  240_000,
);
