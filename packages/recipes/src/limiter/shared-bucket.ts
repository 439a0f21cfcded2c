import { leaseAgeMs, type Entry, type Kv } from '@coterie/kv';
import type { Call } from '../kernel/call.js';
import { leaseIsGone } from '../kernel/errors.js';
import { Bucket } from './bucket.js';
import type { LimiterSettings } from './limiter-options.js';

/** The stored state of a key. A missing record is a full bucket. */
export interface BucketRecord {
  /** The permits taken since the record was created. */
  readonly taken: number;
  /** The permits that were left after the last take. */
  readonly level: number;
}

/** A record that this process has just written has no `lease` here. */
type Observed = Pick<Entry<string, BucketRecord>, 'value' | 'createRevision' | 'modRevision'> & {
  readonly lease?: number | undefined;
};

/** A record outlives its refill by this much, so that a busy key is not created again for every take. */
const lingerMs = 1_000;
/** The age of a record that is at most this old is worth a commit only if a take would be denied. */
const youngMs = 100;
/** The longest pause for a process that keeps losing the compare-and-swap. */
const yieldMsMax = 200;

/**
 * One process's lower bound on the permits of a key.
 *
 * It never compares the clocks of two processes. The level is the highest of three bounds, each of which is safe:
 *
 * - the level in the record;
 * - this process's previous level, refilled by its monotonic clock, minus the permits that others took meanwhile;
 * - the level in the record, refilled for the record's age in log time.
 *
 * Log time follows the leader's clock. If that runs 1 % fast, the limiter allows 1 % more.
 */
export class SharedBucket extends Bucket {
  /** When the record was last read or written. */
  seenAtMs = -Infinity;
  /** How long the last read took. */
  readMs = 0;
  readonly #kv: Kv<string, BucketRecord>;
  readonly #settings: LimiterSettings;
  readonly #id: string;
  #taken = 0;
  #createRevision = 0;
  #modRevision = 0;
  #losses = 0;
  #roundTripMs = 0;
  /** Another process's record, while the refill since it was written is unknown. */
  #unaged: { readonly lease: number; readonly level: number } | undefined;
  /** When the record was last known to be new. */
  #busyAtMs = -Infinity;

  constructor(kv: Kv<string, BucketRecord>, settings: LimiterSettings, id: string) {
    super(settings, settings.clock.now());
    this.#kv = kv;
    this.#settings = settings;
    this.#id = id;
  }

  get #key(): string {
    return `${this.#settings.prefix}keys/${this.#id}`;
  }

  /** Whether the level may be too low to deny a take. */
  get isUncertain(): boolean {
    return this.#unaged !== undefined;
  }

  /** Reads the local replica. A stale result is harmless, because `commit` compares revisions. */
  async read(call: Call, consistency: 'serializable' | 'linearizable' = 'serializable'): Promise<void> {
    const sentMs = this.#settings.clock.now();
    const entry = await this.#kv.get(this.#key, { consistency, ...call.rest() });
    if (entry === undefined || entry.modRevision > this.#modRevision) this.#observe(entry);
    else this.seenAtMs = this.#settings.clock.now();
    this.readMs = this.seenAtMs - sentMs;
  }

  /** Credits the refill since another process's take, if that may be much or `wanted` permits depend on it. */
  async measure(wanted: number, call: Call): Promise<void> {
    const { clock, permitsPerMs } = this.#settings;
    const record = this.#unaged;
    if (record === undefined || (wanted <= this.permits && clock.now() - this.#busyAtMs < youngMs)) return;
    try {
      const lease = await this.#kv.attachLease(record.lease, call.rest());
      await lease.close();
      this.refill(clock.now());
      this.raiseTo(record.level + leaseAgeMs(lease) * permitsPerMs);
      this.#unaged = undefined;
    } catch (error) {
      if (!leaseIsGone(error)) throw error;
      // The record has just expired or been replaced.
      await this.read(call, 'linearizable');
      this.#busyAtMs = clock.now();
    }
  }

  /**
   * Takes permits, unless another process has changed the record.
   *
   * A process next to the leader could win every compare-and-swap. So a process that loses repeatedly leaves a note,
   * and the next winner pauses long enough for it to get through.
   *
   * @returns how long to pause before the next commit, or undefined if nothing was taken
   */
  async commit(permits: number, call: Call): Promise<number | undefined> {
    const { clock, prefix, burst, permitsPerMs } = this.#settings;
    const { op, cmp } = this.#kv;
    // A note is JSON too.
    const notes = (this.#kv as unknown as Kv<string, number>).op;
    const noteKey = `${prefix}waiting/${this.#id}`;
    const yieldMs = Math.min(yieldMsMax, Math.ceil(3 * this.#roundTripMs) + 1);
    const note = this.#losses > 0 ? [notes.put(noteKey, yieldMs, { ttlMs: lingerMs })] : [];
    const record = { taken: this.#taken + permits, level: this.level - permits };
    const ttlMs = Math.ceil((burst - record.level) / permitsPerMs) + lingerMs;
    const sentMs = clock.now();
    const done = await this.#kv.txn(
      {
        compare: [cmp.modRevision(this.#key, '==', this.#modRevision)],
        success: [op.put(this.#key, record, { ttlMs }), notes.delete(noteKey, { prev: true })],
        failure: [op.get(this.#key), ...note],
      },
      call.rest(),
    );
    this.#roundTripMs = clock.now() - sentMs;
    // A first loss may come from a stale read, so it says nothing about the record's age.
    if (done.succeeded || this.#losses > 0) this.#busyAtMs = clock.now();
    if (!done.succeeded) {
      this.#losses++;
      this.#observe(done.results[0]);
      return undefined;
    }
    this.#losses = 0;
    this.#createRevision ||= done.revision;
    this.#observe({ value: record, createRevision: this.#createRevision, modRevision: done.revision });
    // The permits count from when they were sent. Otherwise a full bucket would lose the refill of each commit.
    this.raiseTo(record.level + this.#roundTripMs * permitsPerMs);
    return done.results[1].prev?.[0]?.value ?? 0;
  }

  #observe(entry: Observed | undefined): void {
    this.seenAtMs = this.#settings.clock.now();
    this.refill(this.seenAtMs);
    const { taken, level } = entry?.value ?? { taken: 0, level: this.#settings.burst };
    // The count starts again when the record expires, and goes back when the cluster is restored from a backup.
    const continues = entry?.createRevision === this.#createRevision && taken >= this.#taken;
    // The second bound is exact unless the bucket may have been full meanwhile, which hides when the others took.
    const isExact = continues && !this.isUncertain && this.level < this.#settings.burst;
    this.#unaged = isExact || entry?.lease === undefined ? undefined : { lease: entry.lease, level };
    this.level = continues ? this.level - (taken - this.#taken) : -Infinity;
    this.raiseTo(level);
    this.#taken = taken;
    this.#createRevision = entry?.createRevision ?? 0;
    this.#modRevision = entry?.modRevision ?? 0;
  }
}
