import { mayChangeKeys } from '@coterie/kv/commands';
import { decodeEntryBatch, type Entry, type Index, type LoadedLog } from '@coterie/raft';

/**
 * The log position that the previous process may have served to readers. Serializable reads wait for it.
 *
 * The commit index is persisted some time after it is used. After a crash under load, the log can therefore hold writes
 * beyond the stored commit index. They may have been read already or may never have committed, and only a leader can
 * tell. Entries that change no keys, such as a session's end, are ignored: members that close together leave some
 * uncommitted.
 */
export class RestartBarrier {
  /** Whether the position is known to be committed, so that the member can reach it without a leader. */
  readonly certain: boolean;
  readonly #last: Index;
  #confirmed = false;

  constructor({ hardState, start, entries }: LoadedLog, applied: Index) {
    const committed = Math.max(hardState.commit, applied, start.index);
    const uncertain = entries.findLast((entry) => entry.index > committed && writes(entry));
    this.#last = uncertain?.index ?? committed;
    this.certain = uncertain === undefined;
  }

  /** Whether a replica at this applied index has passed the barrier. */
  isIn(applied: Index): boolean {
    return this.#confirmed || applied >= this.#last;
  }

  /** Lifts the barrier after the replica has caught up with a leader. */
  confirm(): void {
    this.#confirmed = true;
  }
}

function writes({ kind, data }: Entry): boolean {
  return kind === 'normal' && decodeEntryBatch(data).commands.some(mayChangeKeys);
}
