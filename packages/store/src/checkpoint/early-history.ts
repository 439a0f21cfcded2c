import { hasCode } from '@coterie/errors';
import type { History } from '../history/history.js';
import type { Memtable } from '../memory/memtable.js';
import type { RecentChanges } from '../memory/recent-changes.js';
import type { OrderedStore } from '../ordered/ordered-store.js';
import type { StoreLimits } from '../store-limits.js';
import type { StoreState } from '../types.js';
import type { DiskCapacity } from './disk-capacity.js';

/** The share of `checkpointBytes` that is written at a time: 8 MiB by default. */
const writeShare = 1 / 8;
/** The disk must have space for a checkpoint of this multiple of `checkpointBytes`. */
const reserveFactor = 4;

/** The parts of a store that an early write uses. */
export interface EarlyHistoryParts {
  readonly history: History;
  readonly recent: RecentChanges;
  readonly store: OrderedStore;
  readonly capacity: DiskCapacity;
  readonly limits: StoreLimits;
  readonly fail: (error: Error) => void;
}

/**
 * Writes history between checkpoints, to free its memory.
 *
 * History is most of a change's memory. Without it, a memtable merges about three times as many changes before it is
 * due, so fewer records go to LevelDB. No checkpoint references these bytes yet: after a crash they are discarded, and
 * replaying the log produces them again.
 *
 * A checkpoint that lacks space rolls back its own append, but cannot undo an early write. So early writes stop well
 * before the disk is full, and history then waits in memory for the checkpoint.
 */
export class EarlyHistory {
  /** Resolves when the write in progress has ended in any way; undefined if there is none. */
  running: Promise<void> | undefined;
  /** The last revision that was written early. */
  revision = 0;
  readonly #parts: EarlyHistoryParts;
  /** Space was short. No write starts until a checkpoint succeeds. */
  #paused = false;

  constructor(parts: EarlyHistoryParts) {
    this.#parts = parts;
  }

  /** Starts a write if enough history is waiting. There must be no frozen memtable. */
  startIfDue(active: Memtable, checkpoint: StoreState): void {
    const { limits, fail } = this.#parts;
    if (active.unwrittenBytes < limits.checkpointBytes * writeShare || this.running !== undefined || this.#paused)
      return;
    this.running = this.#write(active, checkpoint)
      .catch((error: unknown) => {
        if (hasCode(error, 'ERR_NO_SPACE')) this.#paused = true;
        else fail(error as Error);
      })
      .finally(() => {
        this.running = undefined;
      });
  }

  /** Called when a checkpoint is complete. */
  resume(): void {
    this.#paused = false;
  }

  async #write(active: Memtable, checkpoint: StoreState): Promise<void> {
    const { history, recent, store, capacity, limits } = this.#parts;
    const { unwrittenBytes } = active;
    const through = recent.lastRevision;
    const changes = recent.between(Math.max(this.revision, checkpoint.revision), through);
    this.#paused = (await capacity.spaceShortage(reserveFactor * limits.checkpointBytes, store)) !== undefined;
    if (this.#paused) return;
    // Changes that were compacted since the checkpoint are written too: recovery of the next one may replay them.
    await history.appendEarly(changes, checkpoint.compactRevision);
    this.revision = through;
    active.unwrittenBytes -= unwrittenBytes;
    recent.trim(through, limits.recentBytes);
  }
}
