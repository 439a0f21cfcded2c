import { invalid } from '@coterie/errors';
import { kindOf } from './options/arguments.js';
import { defaultLimits, resolveLimits, type MvccLimits } from '../limits.js';

/** The limits of a `Kv`. An error caused by a limit names it in its message. */
export interface KvLimits extends MvccLimits {
  /** The default number of `update` attempts before `ERR_CONFLICT`. */
  readonly updateAttempts: number;
}

/** The default limits. */
export const defaultKvLimits: KvLimits = { ...defaultLimits, updateAttempts: 32 };

/**
 * Merges the caller's limits with the defaults.
 *
 * @throws CoterieError ERR_INVALID_ARGUMENT for a value that is not a positive integer or exceeds the cluster's limit
 */
export function resolveKvLimits(overrides: { readonly [P in keyof KvLimits]?: number | undefined } = {}): KvLimits {
  const updateAttempts = overrides.updateAttempts ?? defaultKvLimits.updateAttempts;
  if (!Number.isSafeInteger(updateAttempts) || updateAttempts < 1) {
    const given = typeof updateAttempts === 'number' ? updateAttempts : kindOf(updateAttempts);
    throw invalid('limits.updateAttempts', `must be a positive integer, not ${given}`);
  }
  return { ...resolveLimits(overrides), updateAttempts };
}
