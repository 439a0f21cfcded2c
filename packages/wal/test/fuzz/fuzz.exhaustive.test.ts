import { fuzzSuite } from '@coterie/raft/testing';
import { test } from 'vitest';
import { logTarget } from './log-target.js';

/** Set by `npm run fuzz`. */
const inputs = Number(process.env['COTERIE_FUZZ_INPUTS'] ?? 2_000);
const seed = Number(process.env['COTERIE_FUZZ_SEED'] ?? Date.now() % 1_000_000_000);

test.each(fuzzSuite([logTarget], inputs, seed))(
  '$name: fuzzed bytes are either read correctly or rejected',
  { timeout: 3_600_000 },
  async ({ run }) => console.info(await run()),
);
