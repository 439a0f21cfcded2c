import { mayChangeKeys } from '@coterie/kv/commands';
import { decodeEntryBatch, type Entry, type Index, type LoadedLog } from '@coterie/raft';

/**
 * What the process before this one may have known to be committed, and so have shown.
 *
 * A commit index is written a little later than it is reported, and nobody waits for it. So where the log holds writes
 * behind its commit index, as after a kill under load, they may have been read already, or may never have been
 * committed: only a leader can tell. What is no write, such as the end of a session, does not matter: members that are
 * closed together leave some of it uncommitted.
 */
export class RestartBarrier {
  /** Whether all of it is known to be committed: it is applied without anybody's help. */
  readonly certain: boolean;
  readonly #last: Index;
  #confirmed = false;

  constructor({ hardState, start, entries }: LoadedLog, applied: Index) {
    const committed = Math.max(hardState.commit, applied, start.index);
    const doubtful = entries.findLast((entry) => entry.index > committed && writes(entry));
    this.#last = doubtful?.index ?? committed;
    this.certain = doubtful === undefined;
  }

  /** Whether a state that has applied so much shows all of it. */
  isIn(applied: Index): boolean {
    return this.#confirmed || applied >= this.#last;
  }

  /** This replica has been as far as a leader. */
  confirm(): void {
    this.#confirmed = true;
  }
}

function writes({ kind, data }: Entry): boolean {
  return kind === 'normal' && decodeEntryBatch(data).commands.some(mayChangeKeys);
}
