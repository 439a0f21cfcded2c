import type { LeaseHandle } from '@coterie/kv/commands';
import type { CommittedEntry } from '@coterie/raft';
import type { ReplicatedState } from './replicated-state.js';

type Stamp = Pick<CommittedEntry, 'stampMs' | 'wallMs'>;

/**
 * An outage counts for a longer lease, as for a key's own TTL. Sparing restores the full TTL, so a lease of a week
 * would never end on a machine that is switched off each night.
 */
const sparedTtlMsMax = 3_600_000;

/** What counting a stop needs of the replicated state. Apply depends on none of it. */
export class StateTime {
  readonly #state: ReplicatedState;
  #stampMs = 0;
  #wallMs = 0;

  constructor(state: ReplicatedState) {
    this.#state = state;
  }

  /** Call it for each entry that is applied, and at a start for the last one that the checkpoint includes. */
  applied({ stampMs, wallMs }: Stamp): void {
    // A leader's first entry, and that of a forced recovery, have no time.
    if (wallMs === 0) return;
    this.#stampMs = stampMs;
    this.#wallMs = wallMs;
  }

  /** The newest timestamp. */
  get stampMs(): number {
    return this.#state.logTimeMs;
  }

  /** The wall clock minus log time, when the newest timestamp was written. Checkpoints and snapshots do not have it. */
  get stampOriginMs(): number | undefined {
    return this.#wallMs !== 0 && this.#stampMs === this.stampMs ? this.#wallMs - this.#stampMs : undefined;
  }

  /**
   * The wall clock at a log time, for a backup's header. The latest origin counts, so that one slow clock does not
   * shorten a TTL. Undefined if none is known.
   *
   * @param originsMs what other sources give for the wall clock minus log time
   */
  wallMsAt(logTimeMs: number, ...originsMs: readonly (number | undefined)[]): number | undefined {
    const known = [this.stampOriginMs, ...originsMs].filter((ms) => ms !== undefined);
    return known.length === 0 ? undefined : Math.ceil(Math.max(...known) + Math.max(logTimeMs, this.stampMs));
  }

  /** No lease has a later deadline. */
  get lastDeadlineMs(): number {
    return this.#state.leases.lastDeadlineMs;
  }

  /** The leases that an outage must cost nothing. */
  spared(): readonly LeaseHandle[] {
    const spared = this.#state.leases.granted().filter(({ ttlMs }) => ttlMs <= sparedTtlMsMax);
    return spared.map(({ id, generation }) => ({ id, generation }));
  }

  /** @see LeaseTable.hasOverdue */
  hasOverdue(logTimeMs: number): boolean {
    return this.#state.leases.hasOverdue(logTimeMs);
  }

  /** Whether anything for which an outage counts is overdue. */
  hasOverdueUnspared(logTimeMs: number): boolean {
    const { leases } = this.#state;
    if (leases.hasOverdueKeys(logTimeMs)) return true;
    return leases.granted().some(({ ttlMs, deadlineMs }) => ttlMs > sparedTtlMsMax && deadlineMs <= logTimeMs);
  }

  /** Whether any key has a TTL of its own, as a delayed job has too. */
  get hasTtlKeys(): boolean {
    return this.#state.leases.ownCount > 0;
  }

  /** The ids of all write sessions. */
  sessionIds(): readonly number[] {
    return this.#state.sessions.expired(Infinity, Infinity);
  }

  /** @see ReplicatedState.skipTo */
  skipTo(logTimeMs: number): void {
    this.#state.skipTo(logTimeMs);
  }
}
