import { invalid } from '@coterie/errors';
import { revisionMax } from '@coterie/kv/commands';

/** The smallest default jump of the revision at a restore or a forced recovery. */
export const defaultBumpRevisions = 1_000_000_000;

/** The default jump grows by a million revisions per second of age, faster than any cluster writes. */
const bumpRevisionsPerMs = 1000;

/**
 * How far a new history starts above the saved state that it continues.
 *
 * The default grows with the state's age. A second restore of one backup therefore starts above every revision of the
 * first, although it cannot know about it.
 *
 * @param revision the saved state's
 * @param given the caller's `bumpRevisions`, which is used as it is
 * @param ageMs the time since the state was saved. It is negative if the clocks disagree
 * @throws CoterieError ERR_INVALID_ARGUMENT if the jump would exceed the highest revision
 */
export function revisionJump(revision: number, given: number | undefined, ageMs: number): number {
  const jump = given ?? defaultBumpRevisions + Math.floor(bumpRevisionsPerMs * Math.max(0, ageMs));
  if (revision + jump <= revisionMax) return jump;
  const problem = `would move the revision from ${revision} to ${revision + jump}, above the maximum of ${revisionMax}`;
  if (given !== undefined) throw invalid('bumpRevisions', problem);
  const age = `${Math.floor(Math.max(0, ageMs) / 86_400_000)} days`;
  throw invalid('bumpRevisions', `must be set, or the clock corrected: the default for an age of ${age} ${problem}`);
}

/** Validates the option `bumpRevisions`. @throws CoterieError ERR_INVALID_ARGUMENT */
export function checkedBump(given: unknown): number {
  if (given === undefined) return defaultBumpRevisions;
  if (typeof given === 'number' && Number.isSafeInteger(given) && given >= 0 && given <= revisionMax) return given;
  throw invalid('bumpRevisions', `must be a whole number from 0 to ${revisionMax}`);
}
