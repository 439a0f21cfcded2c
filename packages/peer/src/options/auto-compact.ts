import { invalid } from '@coterie/errors';
import { shown } from '@coterie/kv';
import type { HistoryLimits } from '@coterie/mvcc';
import type { PeerOptions } from './peer-options.js';

const unlimited: HistoryLimits = { revisions: Infinity, ms: Infinity, bytes: Infinity };

/**
 * Applies the `autoCompact` option to the history limits.
 *
 * @throws CoterieError ERR_INVALID_ARGUMENT, also for a history limit that would be ignored
 */
export function keptHistory({ autoCompact = true, limits }: PeerOptions, history: HistoryLimits): HistoryLimits {
  if (typeof autoCompact !== 'boolean') throw invalid('autoCompact', `must be a boolean, not ${shown(autoCompact)}`);
  if (autoCompact) return history;
  const ignored = ['historyRevisions', 'historyMs', 'historyBytes'].find((name) => limits?.[name] !== undefined);
  if (ignored !== undefined) throw invalid(`limits.${ignored}`, 'cannot be combined with autoCompact: false');
  return unlimited;
}
