import type { Clock } from '@coterie/raft';
import type { EngineStream, RawLease } from '@coterie/kv';
import type { BinaryKey, RawRange } from '@coterie/kv/commands';
import type { LeaseStatus, LeaseRecord } from '../apply/lease/lease-record.js';
import type { LeaseTable } from '../apply/lease/lease-table.js';

/** Leases per page. A page is built within one event-loop iteration. */
const pageLeases = 1_000;

/** The state to read. A snapshot may replace its lease table. */
interface LeaseSource {
  readonly logTimeMs: number;
  readonly leases: LeaseTable;
}

/**
 * Reads the leases of this replica.
 *
 * Log time advances only with entries, so the remaining time is extrapolated with the local clock. It is for display,
 * and never decides an expiry.
 */
export class LeaseReads {
  readonly #source: LeaseSource;
  readonly #clock: Clock;
  readonly #knownMs: () => number;
  #at: { readonly logTimeMs: number; readonly clockMs: number };

  /** @param knownMs the driver's log time. After a crash, it includes time that no entry records. */
  constructor(source: LeaseSource, clock: Clock, knownMs: () => number) {
    this.#knownMs = knownMs;
    this.#source = source;
    this.#clock = clock;
    this.#at = { logTimeMs: source.logTimeMs, clockMs: clock.now() };
  }

  /** Call this after an entry is applied. */
  applied(): void {
    const { logTimeMs } = this.#source;
    if (logTimeMs !== this.#at.logTimeMs) this.#at = { logTimeMs, clockMs: this.#clock.now() };
  }

  get(id: number): (RawLease & { readonly keys: readonly BinaryKey[] }) | undefined {
    const { leases } = this.#source;
    const lease: LeaseRecord | undefined = leases.find(id);
    return lease === undefined ? undefined : { ...this.#raw(lease), keys: leases.keysOf(id) };
  }

  /** Adds the remaining time of the first entry's lease, unless that has ended since the read. */
  withTtl<T extends RawRange>(found: T): T {
    const lease = this.#source.leases.find(found.entries[0]?.lease ?? 0);
    return lease === undefined ? found : { ...found, remainingMs: this.#raw(lease).remainingMs };
  }

  list(): EngineStream<RawLease> {
    const leases = this.#source.leases.all();
    return {
      next: () => {
        const page: RawLease[] = [];
        while (page.length < pageLeases) {
          const { done, value } = leases.next();
          if (done === true) break;
          page.push(this.#raw(value));
        }
        return Promise.resolve(page.length === 0 ? undefined : page);
      },
      close: () => void leases.return(undefined),
    };
  }

  #raw({ id, generation, ttlMs, deadlineMs }: LeaseStatus): RawLease {
    const nowMs = Math.max(this.#knownMs(), this.#at.logTimeMs + (this.#clock.now() - this.#at.clockMs));
    return { id, generation, ttlMs, remainingMs: Math.max(0, Math.ceil(deadlineMs - nowMs)) };
  }
}
