import { CoterieError } from '@coterie/errors';
import type { Kv } from '@coterie/kv';
import type { Call } from '../kernel/call.js';
import { storeIsFull } from '../kernel/errors.js';
import { sortable } from '../kernel/numbers.js';

/** How long the log key outlives its last write. */
export const logTtlMs = 30_000;
/** The value of the log key that invalidates all keys. No key has an empty id. */
export const allKeys = '';
/** The value of the log key that invalidates nothing. An id that starts with `#` is a hash, and longer. */
export const noKey = '#';

/** A tombstone outlives the epochs before it by at least this much. */
const marginMs = 1_000;
/** An invalidation is repeated once for each longer epoch that appears meanwhile. */
const attemptsMax = 8;
/** The default jump of revisions at a restore or a forced recovery. */
const restoreJump = 1_000_000_000;

/** Proof that an entry of level 2 can be checked against all later invalidations. */
export interface Stamp {
  /** The epoch that existed when the load began. */
  readonly epoch: string;
  /** A revision that was committed before the load began. */
  readonly revision: number;
}

/**
 * The keys of a cache in the store. All of them expire.
 *
 * - `log` is rewritten by every invalidation. Its history is what running processes watch. They also keep it
 *   from expiring, so that a full quota has space for `allKeys`, its shortest value.
 * - `tombstones/<id>` has the revision of a key's last invalidation, for entries of level 2, which outlive processes.
 * - `epochs/<TTL>/<unique>` makes it safe for tombstones to expire. An entry is valid only while its epoch exists, and
 *   a tombstone lives longer than every epoch that existed when it was written. Without epochs, none is written.
 */
export class InvalidationLog {
  readonly key: string;
  readonly #kv: Kv;
  readonly #epochs: string;
  readonly #tombstones: string;
  /** The TTL of the longest epoch that this process has seen. */
  #epochTtlMs = 0;

  constructor(kv: Kv, prefix: string) {
    this.#kv = kv;
    this.key = `${prefix}log`;
    this.#epochs = `${prefix}epochs/`;
    this.#tombstones = `${prefix}tombstones/`;
  }

  /** Invalidates one key, or all keys if the quota has no space for that. @returns the revision */
  invalidate(id: string, call: Call): Promise<number> {
    return this.#invalidateOne(id, call).catch((error: unknown) => {
      if (storeIsFull(error)) return this.clear(call);
      throw error;
    });
  }

  async #invalidateOne(id: string, call: Call): Promise<number> {
    const { op, cmp } = this.#kv;
    for (let attempt = 0; attempt < attemptsMax; attempt++) {
      const ttlMs = this.#epochTtlMs;
      const longer = { prefix: this.#epochs, gte: this.#epochs + sortable(ttlMs + 1) };
      const tombstone = ttlMs === 0 ? [] : [op.put(this.#tombstones + id, '', { ttlMs: ttlMs + marginMs })];
      const done = await this.#kv.txn(
        {
          compare: [cmp.version(longer, '==', 0)],
          success: [op.put(this.key, id, { ttlMs: logTtlMs }), ...tombstone],
          failure: [op.range(longer, { reverse: true, limit: 1 })],
        },
        call.rest(),
      );
      if (done.succeeded) return done.revision;
      const longestMs = Number.parseInt(done.results[0].entries[0]!.key.slice(this.#epochs.length), 10);
      if (longestMs > this.#epochTtlMs) this.#epochTtlMs = longestMs;
    }
    const message = `the keys under '${this.#epochs}' keep changing, or were not written by a cache`;
    throw new CoterieError('ERR_CONFLICT', { message, outcome: 'not-applied' });
  }

  /** Invalidates all keys. @returns the revision */
  async clear(call: Call): Promise<number> {
    const { op } = this.#kv;
    const success = [op.put(this.key, allKeys, { ttlMs: logTtlMs }), op.delete({ prefix: this.#epochs })];
    return (await this.#kv.txn({ success }, call.rest())).revision;
  }

  async beginEpoch(unique: string, ttlMs: number, call: Call): Promise<Stamp> {
    const epoch = `${sortable(ttlMs)}/${unique}`;
    this.#epochTtlMs = Math.max(this.#epochTtlMs, ttlMs);
    const { revision } = await this.#kv.put(this.#epochs + epoch, '', { ...call.rest(), ttlMs });
    return { epoch, revision };
  }

  /** Checks an entry of level 2 against the invalidations up to `minRevision` or later. */
  async check(id: string, stamp: Stamp, minRevision: number, call: Call): Promise<'valid' | 'invalid' | 'no-epoch'> {
    const key = this.#tombstones + id;
    const local = { ...call.rest(), consistency: 'serializable' } as const;
    const { entries, revision } = await this.#kv.range({ gte: key, lte: key }, { ...local, minRevision });
    if ((entries[0]?.modRevision ?? 0) > stamp.revision) return 'invalid';
    // A restore brings back old epochs, but not the tombstones that were written after the backup.
    if (revision - stamp.revision >= restoreJump) return 'no-epoch';
    // Read second: if the epoch still exists, no relevant tombstone had expired at the first read.
    const epoch = await this.#kv.get(this.#epochs + stamp.epoch, { ...local, minRevision: revision });
    if (epoch === undefined) return 'no-epoch';
    return epoch.createRevision <= stamp.revision ? 'valid' : 'invalid';
  }
}
