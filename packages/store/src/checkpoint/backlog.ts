import type { Memtable } from '../memory/memtable.js';
import type { StoreLimits } from '../store-limits.js';

/** Looks after the last entry from which on a store counts as quiet: about three seconds. */
const idleAfter = 3;
/**
 * What a checkpoint of a quiet store must be worth, as a part of the limits that begin one at any time: 1,000 changes
 * and entries, or 1 MiB. Less is replayed in some milliseconds, and a store that changes every few seconds is not to be
 * written each time.
 */
const idleShare = 1 / 200;
const idleBytesShare = 1 / 64;
/**
 * As many times more changes than keys make a checkpoint cheap: it writes one record for as many that history and log
 * have written. Then one begins after 10,000 changes and entries, or 8 MiB.
 */
const changesPerKey = 4;
const repeatedShare = 1 / 20;
const repeatedBytesShare = 1 / 8;
/**
 * A small store at slow work does not wait for that: after so many looks a checkpoint begins where there are this many
 * changes for each key of the whole store. A large one waits, since the log goes behind checkpoints, and a member that
 * lacks it needs all keys.
 */
const slowAfter = 5;
const changesPerStoredKey = 1.5;
/**
 * A store with leases is never quiet. A burst is over there when `slowAfter` looks have added less than this part to
 * what waits.
 */
const trickleShare = 1 / 100;

/** What a look at the store has found. */
export type Activity = 'busy' | 'due' | 'idle';

/**
 * What was applied since the last checkpoint began, and whether it is time for the next one.
 *
 * All of it would be replayed after a crash, and is held in memory. But each checkpoint costs some syncs and a record
 * for each key that was changed, so it must be worth them.
 */
export class Backlog {
  readonly #limits: StoreLimits;
  #entries = 0;
  /** The log keeps the entries until the checkpoint, also those that change nothing. */
  #bytes = 0;
  /** Since the last entry. */
  #idleTicks = 0;
  /** Looks since the last checkpoint began. */
  #age = 0;
  /** Changes and entries when the age was last a multiple of `slowAfter`. */
  #earlier = 0;

  constructor(limits: StoreLimits) {
    this.#limits = limits;
  }

  get entries(): number {
    return this.#entries;
  }

  /** Of entries. */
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

  /** @param part of the limits that is reached */
  reaches(active: Memtable, part = 1, partOfBytes = part): boolean {
    const { checkpointBytes, checkpointOperations } = this.#limits;
    return (
      Math.max(active.bytes, this.#bytes) >= checkpointBytes * partOfBytes ||
      active.operations + this.#entries >= checkpointOperations * part
    );
  }

  /** Whether a quiet store makes a checkpoint of it. */
  isWorth(active: Memtable): boolean {
    return this.reaches(active, idleShare, idleBytesShare);
  }

  /**
   * To be called about once a second, which also keeps checkpoints that come early apart.
   *
   * @param stateBytes what every checkpoint writes besides keys
   * @param storedKeys how many the whole store has
   */
  tick(active: Memtable, stateBytes: number, storedKeys: number): Activity {
    const idle = ++this.#idleTicks > idleAfter;
    const outgrown = ++this.#age >= slowAfter && active.operations >= changesPerStoredKey * storedKeys;
    const calm = this.#age % slowAfter === 0 && this.#trickles(active.operations + this.#entries);
    const repeated = active.operations >= changesPerKey * active.keys;
    if (Math.max(active.bytes, this.#bytes) >= changesPerKey * stateBytes) {
      if (repeated && this.reaches(active, repeatedShare, repeatedBytesShare)) return 'due';
      if ((outgrown || calm) && this.isWorth(active)) return 'due';
    }
    if (!idle) return 'busy';
    return this.isWorth(active) ? 'due' : 'idle';
  }

  #trickles(waiting: number): boolean {
    const added = waiting - this.#earlier;
    this.#earlier = waiting;
    return added < waiting * trickleShare;
  }
}
