import { SeededRandom } from '@coterie/raft/testing';
import { randomInt } from 'node:crypto';

/**
 * A test's random choices, repeatable with `COTERIE_E2E_SEED`. Processes and disks are not deterministic, so a seed
 * repeats the plan but not the exact run.
 */
export function seededRandom(what: string): SeededRandom {
  const given = Number(process.env['COTERIE_E2E_SEED']);
  const seed = Number.isSafeInteger(given) && given > 0 ? given : randomInt(1, 2 ** 31);
  console.info(`${what}: COTERIE_E2E_SEED=${seed}`);
  return new SeededRandom(seed);
}
