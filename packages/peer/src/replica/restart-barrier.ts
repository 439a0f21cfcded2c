import { mayChangeKeys } from '@coterie/kv/commands';
import { decodeEntryBatch } from '@coterie/raft/parts';
import type { Entry, Index, LoadedLog } from '@coterie/raft';

/**
 * The log position that the previous process may have served to readers.
 *
 * The commit index is persisted some time after it is used. The log can therefore end with writes beyond the stored
 * commit index. They may have been read already or may never have committed, and only a leader can tell. Entries that
 * change no keys, such as a session's end, are ignored: members that close together leave some uncommitted.
 */
export class RestartBarrier {
  /** The commit index at the start. The member reaches it without a leader. */
  readonly committed: Index;
  readonly #last: { readonly index: Index; readonly term: number };

  constructor({ hardState, start, entries }: LoadedLog, applied: Index) {
    const committed = Math.max(hardState.commit, applied, start.index);
    const uncertain = entries.findLast((entry) => entry.index > committed && writes(entry));
    this.committed = committed;
    this.#last = { index: uncertain?.index ?? committed, term: uncertain?.term ?? Infinity };
  }

  /**
   * Whether a replica that has applied this entry has passed the barrier. An entry of a later term comes after every
   * uncertain write that has committed, even if a new leader has shortened the log.
   */
  isPassedBy(applied: { readonly index: Index; readonly term: number }): boolean {
    return applied.index >= this.#last.index || applied.term > this.#last.term;
  }
}

function writes({ kind, data }: Entry): boolean {
  return kind === 'normal' && decodeEntryBatch(data).commands.some(mayChangeKeys);
}
