import { invariant } from '@coterie/errors';
import type { RaftCore } from '../core/core.js';
import type { Index, Term } from '../core/messages.js';
import type { LogStorage } from '../ports/log-storage.js';
import type { NodeOptions } from './options.js';
import type { SnapshotHolds } from './snapshot-holds.js';

/** How much larger the window is for a member that lags: minutes of ordinary work, seconds of the most there can be. */
const laggingTimes = { entries: 20, bytes: 8 } as const;

interface Checkpoint {
  readonly index: Index;
  readonly term: Term;
}

/**
 * Lets the log go behind the *previous* checkpoint: if the newest one turns out damaged, the older one and the log
 * still make the state.
 *
 * Behind that a window stays for members that are a little slow, so that they need no snapshot: `trailingEntries`
 * entries, as far as `trailingBytes` go; on a leader a larger one, as long as somebody lacks just that: entries are
 * less than a snapshot, which has all of the history as well. That larger window is given up once the log exceeds
 * `heldLogBytes`. What a member needs after its snapshot is retained within the limits of {@link SnapshotHolds}.
 */
export class LogRelease {
  readonly #core: RaftCore;
  readonly #storage: LogStorage;
  readonly #holds: SnapshotHolds;
  readonly #options: NodeOptions;
  #previous: Checkpoint | undefined;
  #last: Checkpoint | undefined;
  #held = false;

  /** @param found the checkpoint that this life began with: a short one makes no more than one of its own */
  constructor(core: RaftCore, storage: LogStorage, holds: SnapshotHolds, options: NodeOptions, found: Checkpoint) {
    this.#core = core;
    this.#storage = storage;
    this.#holds = holds;
    this.#options = options;
    this.#last = found;
  }

  checkpointed(at: Checkpoint): void {
    this.#previous = this.#last;
    this.#last = at;
    this.#holds.checkpointed(at.index);
    this.#release();
  }

  /** Once a tick: what was held may have been passed. */
  sweep(): void {
    this.#holds.sweep();
    if (this.#held) this.#release();
  }

  /** How far those have got who are before `window` and within the larger one, the slowest first. */
  #lagging(through: Index, window: Index): Index[] {
    const { trailingEntries, trailingBytes } = this.#options;
    const [entries, bytes] = [laggingTimes.entries * trailingEntries, laggingTimes.bytes * trailingBytes];
    const larger = this.#core.windowBefore(through, entries, bytes);
    const lagging: Index[] = [];
    this.#core.visitProgress((_id, _state, match) => {
      // 0: it has been away since before this leader, as the last leader often has. It may lack any of the window.
      const reached = match === 0 ? larger : match;
      if (reached >= larger && reached < window) lagging.push(reached);
    });
    return lagging.sort((a, b) => a - b);
  }

  #release(): void {
    if (this.#previous === undefined || this.#previous.index < this.#core.firstIndex) return;
    const { trailingEntries, trailingBytes, heldLogBytes } = this.#options;
    const window = this.#core.windowBefore(this.#previous.index, trailingEntries, trailingBytes);
    const held = this.#holds.limit(window);
    const before = this.#core.firstIndex - 1;
    // For a member that lags by more than `heldLogBytes`, a snapshot is cheaper than the log.
    for (const reached of [...this.#lagging(this.#previous.index, window), window]) {
      this.#cut(Math.min(held, reached));
      if (this.#core.entriesBytes <= heldLogBytes) break;
    }
    const start = this.#core.firstIndex - 1;
    invariant(start <= Math.max(before, held), 'the log is not released under a hold', { start, held });
    const retained = this.#core.bytesBetween(start, window);
    invariant(retained <= this.#holds.bytesMax, 'the retained log is bounded', { retained, start, window });
    this.#held = this.#core.firstIndex <= window;
  }

  #cut(through: Index): void {
    const term = this.#core.termAt(through);
    if (through < this.#core.firstIndex || term === undefined) return;
    this.#storage.release({ index: through, term });
    this.#core.compact(through);
  }
}
