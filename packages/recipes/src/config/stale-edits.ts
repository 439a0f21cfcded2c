import { diffOf, sameItem, type Content } from './content.js';
import { conflict } from './release.js';
import type { Snapshot } from './storage/snapshot.js';

/** Edits of some keys, which were made on one release. */
export interface Edited {
  readonly keys: Iterable<string>;
  readonly baseVersion: number;
  /** Undefined if that release is no longer stored. Any item may then have changed since. */
  readonly base: Content | undefined;
  /** Has the edits applied. */
  readonly result: Content;
}

/**
 * An edit is stale if its item has changed since the edit's base, to another value than the edit's.
 *
 * @throws CoterieError ERR_CONFLICT with the changes that stale edits would undo
 */
export function refuseStaleEdits(namespace: string, snapshot: Snapshot, main: Content, edited: Edited): void {
  const { keys, baseVersion, base, result } = edited;
  const changing = [...keys].filter((key) => !sameItem(main.get(key), result.get(key)));
  if (changing.length === 0) return;
  if (base === undefined)
    throw conflict(`the base of the draft, release ${baseVersion}, is no longer stored: start a new draft`, snapshot);
  const stale = new Set(changing.filter((key) => !sameItem(base.get(key), main.get(key))));
  if (stale.size === 0) return;
  const undone = diffOf(base, main).filter(({ key }) => stale.has(key));
  throw conflict(`the draft would overwrite later changes to '${namespace}'`, snapshot, undone);
}
