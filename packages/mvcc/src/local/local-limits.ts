import { invalid } from '@coterie/errors';
import { defaultKvLimits, isPlainObject, type KvLimits, resolveKvLimits } from '@coterie/kv';
import { historyLimitsOf, type HistoryLimits } from '../maintenance/auto-compaction.js';
import { defaultLocalLogLimits, type LocalLogLimits } from './local-log.js';

/** The resolved limits of a store. */
export interface LocalLimits {
  readonly kv: KvLimits;
  readonly log: LocalLogLimits;
  readonly history: HistoryLimits;
  /** Default: the store's own. */
  readonly checkpointBytes?: number;
}

const ownNames = ['historyRevisions', 'historyMs', 'historyBytes', 'checkpointBytes'];

/**
 * Validates the option `limits`, and splits it by component.
 *
 * @throws CoterieError ERR_INVALID_ARGUMENT for an unknown name, so that a misspelt limit is not ignored, and for a
 *   value that is not a positive integer or exceeds what the format allows
 */
export function resolveStoreLimits(given: unknown): LocalLimits {
  if (given !== undefined && !isPlainObject(given)) throw invalid('limits', 'must be an object of numbers');
  const limits = given ?? {};
  const names = [...Object.keys(defaultKvLimits), ...Object.keys(defaultLocalLogLimits), ...ownNames];
  const chosen: Record<string, number> = {};
  for (const [name, value] of Object.entries(limits)) {
    if (!names.includes(name)) throw invalid(`limits.${name}`, 'is not a known limit');
    if (value === undefined) continue;
    if (typeof value !== 'number' || !Number.isSafeInteger(value) || value < 1) {
      throw invalid(`limits.${name}`, 'must be a positive whole number');
    }
    chosen[name] = value;
  }
  const { checkpointBytes } = chosen;
  return {
    kv: resolveKvLimits(chosen),
    log: {
      entryBytes: chosen['entryBytes'] ?? defaultLocalLogLimits.entryBytes,
      entryCommands: chosen['entryCommands'] ?? defaultLocalLogLimits.entryCommands,
      queueBytes: chosen['queueBytes'] ?? defaultLocalLogLimits.queueBytes,
    },
    history: historyLimitsOf(chosen),
    ...(checkpointBytes === undefined ? {} : { checkpointBytes }),
  };
}
