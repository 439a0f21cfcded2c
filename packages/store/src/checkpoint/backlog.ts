import type { Memtable } from '../memory/memtable.js';
import { leaseBytes } from '../pages/paged-state.js';
import { hasPages } from '../pages/stored-pages.js';
import type { StoreLimits } from '../store-limits.js';
import type { StoreState } from '../types.js';

/** Ticks without an entry after which a store is idle: about three seconds. */
const idleAfter = 3;
/**
 * The minimum size of an idle store's checkpoint, as a share of the regular thresholds: 1,000 changes and entries, or 1
 * MiB. Less replays in milliseconds, and a store that changes every few seconds should not checkpoint each time.
 */
const idleShare = 1 / 200;
const idleBytesShare = 1 / 64;
/**
 * With this many changes per key a checkpoint is cheap, because it writes each key only once. It then starts after
 * 10,000 changes and entries, or 8 MiB.
 */
const changesPerKey = 4;
const repeatedShare = 1 / 20;
const repeatedBytesShare = 1 / 8;
/**
 * A small store under light load checkpoints sooner: after `slowAfter` ticks, if it has `changesPerStoredKey` changes
 * per stored key. A large store waits, because a checkpoint truncates the log, and a member that misses that part of
 * the log needs a full snapshot.
 */
const slowAfter = 5;
const changesPerStoredKey = 1.5;
/** A store with leases is never idle. Its burst has ended when `slowAfter` ticks add less than this share. */
const trickleShare = 1 / 100;
/**
 * How much of the history counts, even after it has left memory. Deleting a large value takes a small entry, but replay
 * reads the value and writes its history again. Puts reach another threshold first.
 */
const historyShare = 1 / 4;

/** The result of a tick. 'due' means that a checkpoint should start. */
export type Activity = 'busy' | 'due' | 'idle';

/**
 * Counts what was applied since the last checkpoint began, and decides when the next one is due.
 *
 * The backlog is held in memory and replayed after a crash. But each checkpoint costs several syncs and one record per
 * changed key, so small backlogs are left alone.
 */
export class Backlog {
  /** The size at which a checkpoint is due. */
  thresholdBytes: number;
  readonly #limits: StoreLimits;
  #entries = 0;
  /** The log keeps the entries until the checkpoint, also those that change nothing. */
  #bytes = 0;
  /** Ticks since the last entry. */
  #idleTicks = 0;
  /** Ticks since the last checkpoint began. */
  #age = 0;
  /** Changes and entries when the age was last a multiple of `slowAfter`. */
  #earlier = 0;

  constructor(limits: StoreLimits) {
    this.#limits = limits;
    this.thresholdBytes = limits.checkpointBytes;
  }

  /** Without pages each checkpoint writes all leases, so a lower threshold would multiply the writes. */
  checkpointed(state: StoreState): void {
    const { checkpointBytes, checkpointBytesMax } = this.#limits;
    const recordBytes = hasPages(state) ? 0 : leaseBytes(state) + state.sessions.length;
    this.thresholdBytes = Math.max(checkpointBytes, Math.min(recordBytes, checkpointBytesMax));
  }

  get entries(): number {
    return this.#entries;
  }

  /** The total size of the entries. */
  get bytes(): number {
    return this.#bytes;
  }

  applied(bytes: number): void {
    this.#entries++;
    this.#bytes += bytes;
    this.#idleTicks = 0;
  }

  /** A checkpoint begins. */
  frozen(): void {
    this.#entries = 0;
    this.#bytes = 0;
    this.#age = 0;
    this.#earlier = 0;
  }

  /** Whether the backlog has reached this share of the checkpoint thresholds. */
  reaches(active: Memtable, part = 1, partOfBytes = part): boolean {
    return (
      this.#size(active) >= this.thresholdBytes * partOfBytes ||
      active.operations + this.#entries >= this.#limits.checkpointOperations * part
    );
  }

  /** Whether the backlog is large enough for an idle store to checkpoint it. */
  isWorth(active: Memtable): boolean {
    return this.reaches(active, idleShare, idleBytesShare);
  }

  /**
   * Called about once a second, which also limits the rate of early checkpoints.
   *
   * @param stateBytes what every checkpoint writes besides keys
   * @param storedKeys the number of keys in the store
   */
  tick(active: Memtable, stateBytes: number, storedKeys: number): Activity {
    const idle = ++this.#idleTicks > idleAfter;
    const outgrown = ++this.#age >= slowAfter && active.operations >= changesPerStoredKey * storedKeys;
    const calm = this.#age % slowAfter === 0 && this.#trickles(active.operations + this.#entries);
    const repeated = active.operations >= changesPerKey * active.keys;
    if (this.#size(active) >= changesPerKey * stateBytes) {
      if (repeated && this.reaches(active, repeatedShare, repeatedBytesShare)) return 'due';
      if ((outgrown || calm) && this.isWorth(active)) return 'due';
    }
    if (!idle) return 'busy';
    return this.isWorth(active) ? 'due' : 'idle';
  }

  #size(active: Memtable): number {
    return Math.max(active.bytes, this.#bytes, active.historyBytes * historyShare);
  }

  #trickles(waiting: number): boolean {
    const added = waiting - this.#earlier;
    this.#earlier = waiting;
    return added < waiting * trickleShare;
  }
}
