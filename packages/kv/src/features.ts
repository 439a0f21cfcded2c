import { CoterieError, invalid } from '@coterie/errors';
import type { Operation, WriteRequest } from './command/operation.js';

/**
 * What apply knows how to do grows in levels. A level is for ever: what a log says at it, it says on every build that
 * knows it. The level in force is replicated state and rises only when every member knows the next one, so a build
 * never meets what it does not know, and a rolling deploy may stop half-way.
 */
export const featureLevels = {
  /** Keys, transactions, sessions, compaction. */
  base: 1,
  /** Quotas refuse, and can be set. */
  quotas: 2,
  /** A session ends with the process that had it, and a full table makes room. */
  endings: 3,
  /** A lease ends only if all its keys are where its ender may write. */
  reach: 4,
  /** Members are added and removed at run time. Their records store a link id, a wanted role, a zone and removals. */
  membership: 5,
  /** Keys with a TTL have limits of their own, instead of counting as leases. */
  expiry: 6,
  /** An add can give a new key a TTL. Reads of a command or an entry are limited (`scanBytes`). Jobs are queued. */
  counters: 7,
  /**
   * Leases record which keys are jobs, and no quota stops a job's return. Ranges are limited by `scanKeys`. Member
   * records distinguish an operator's calls from the member's options.
   */
  jobRecords: 8,
  /** Checkpoints store the leases in pages, which older builds cannot open. Apply does not change. */
  leasePages: 9,
} as const;

/** The level that a new cluster begins at. */
export const firstFeatureLevel: number = featureLevels.base;

/** The highest level that this build knows. */
export const newestFeatureLevel: number = featureLevels.leasePages;

/** The level from which on a request means something. Below it, it is bytes that nobody can read. */
export function levelOf(request: WriteRequest | Operation): number {
  switch (request.kind) {
    case 'setQuota':
    case 'removeQuota':
    case 'countQuota':
      return featureLevels.quotas;
    case 'revokeLease':
      return request.within === undefined ? featureLevels.base : featureLevels.reach;
    case 'put':
      return request.enqueue === undefined ? featureLevels.base : featureLevels.counters;
    case 'delete':
      return request.claim === undefined ? featureLevels.base : featureLevels.counters;
    case 'add':
      return request.ttlMs === undefined ? featureLevels.base : featureLevels.counters;
    case 'txn':
      return request.failure.reduce(higherLevel, request.success.reduce(higherLevel, featureLevels.base));
    default:
      return featureLevels.base;
  }
}

const higherLevel = (level: number, operation: Operation): number => Math.max(level, levelOf(operation));

/**
 * Checks the option `featureLevelMax`. A level that this build does not know is refused: one that is mistyped must not
 * be a hold that is off.
 *
 * @returns the level up to which a store or a peer takes part
 * @throws CoterieError ERR_INVALID_ARGUMENT
 */
export function heldLevel(given: unknown): number {
  if (given === undefined) return newestFeatureLevel;
  const known = typeof given === 'number' && Number.isInteger(given) && given <= newestFeatureLevel;
  if (known && given >= firstFeatureLevel) return given;
  const range = `from ${firstFeatureLevel} to ${newestFeatureLevel}, the newest that this build knows`;
  throw invalid('featureLevelMax', `must be a whole number ${range}`);
}

/**
 * Checks up to which level a state machine takes part.
 *
 * @throws CoterieError ERR_INVALID_ARGUMENT
 */
export function supportedLevel(given = newestFeatureLevel): number {
  if (Number.isSafeInteger(given) && given >= firstFeatureLevel && given <= newestFeatureLevel) return given;
  const message = `featureLevel must be an integer from ${firstFeatureLevel} to ${newestFeatureLevel}, not ${given}`;
  throw new CoterieError('ERR_INVALID_ARGUMENT', { message, argument: 'featureLevel' });
}
