// Flips, moves, duplicates, truncates and overwrites parts of valid inputs. Half of them get correct checksums again,
// so that the damage reaches the parser. A decoder with checksums must promptly return the original or throw
// ERR_CORRUPT. One without may accept only what its encoder could produce.
import { fuzzSuite } from '@coterie/raft/testing';
import { test } from 'vitest';
import { codecTargets } from './codec-targets.js';
import { fileTargets } from './file-targets.js';

/** Set by `npm run fuzz`. */
const inputs = Number(process.env['COTERIE_FUZZ_INPUTS'] ?? 30_000);
const seed = Number(process.env['COTERIE_FUZZ_SEED'] ?? Date.now() % 1_000_000_000);
const targets = [...codecTargets, ...(await fileTargets())];

test.each(fuzzSuite(targets, inputs, seed))(
  '$name: mutated input is decoded correctly or refused',
  { timeout: 3_600_000 },
  async ({ run }) => console.info(await run()),
);

// Whole revisions cut out of the middle of a history (423613362).
test.each([['history', 423_613_362]])('%s: the fuzzer passes with regression seed %i', async (name, kept) => {
  const target = targets.filter((each) => each.name === name);
  await fuzzSuite(target, 1, kept)[0]!.run();
});
