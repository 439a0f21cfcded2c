import { invariant } from '@coterie/errors';
import type { RaftCore } from '../core/core.js';
import type { Index, Term } from '../core/messages.js';
import type { LogStorage } from '../ports/log-storage.js';
import type { NodeOptions } from './options.js';
import type { SnapshotHolds } from './snapshot-holds.js';

/** How much larger the window is for a lagging member: minutes of normal load, or seconds of peak load. */
const laggingFactor = { entries: 20, bytes: 8 } as const;

interface Checkpoint {
  readonly index: Index;
  readonly term: Term;
}

/**
 * Releases the log up to the *previous* checkpoint. If the newest one turns out to be damaged, the older one and the
 * log can still rebuild the state.
 *
 * A window before that is retained, so that slightly slow members need no snapshot: `trailingEntries` entries, up to
 * `trailingBytes`. A leader retains a larger window while a member needs it, because entries are smaller than a
 * snapshot, which includes the whole history. That larger window is given up once the log exceeds `heldLogBytes`. What
 * a member needs after its snapshot is retained within the limits of {@link SnapshotHolds}.
 */
export class LogRelease {
  readonly #core: RaftCore;
  readonly #storage: LogStorage;
  readonly #holds: SnapshotHolds;
  readonly #options: NodeOptions;
  #previous: Checkpoint | undefined;
  #last: Checkpoint | undefined;
  #held = false;

  /** @param found the checkpoint loaded at startup. A short-lived process may create only one of its own */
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

  /** Call it on every tick, because members may have moved past the retained entries. */
  sweep(): void {
    this.#holds.sweep();
    if (this.#held) this.#release();
  }

  /** The match indexes that are before `window` but within the larger one, ascending. */
  #lagging(through: Index, window: Index): Index[] {
    const { trailingEntries, trailingBytes } = this.#options;
    const [entries, bytes] = [laggingFactor.entries * trailingEntries, laggingFactor.bytes * trailingBytes];
    const larger = this.#core.windowBefore(through, entries, bytes);
    const lagging: Index[] = [];
    this.#core.visitProgress((_id, _state, match) => {
      // 0 means down since before this leader's term, as the previous leader often is. It may need the whole window.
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
