import { expiryCommands, sparingCommands, type TimeAnchor } from '@coterie/mvcc/parts';
import type { MvccStateMachine } from '@coterie/mvcc';
import type { Clock, LoadedLog, OutagePort, WallClock } from '@coterie/raft';

/** A stamp is recent if the leader's wall clock in its entry is this close to the member's. */
const skewMsMax = 1_000;

/** The stamps of one leader belong to one run while their origins are this close. */
const driftMsMax = 50;

/** A slice is empty if it has examined only renewed leases. This many slices examine all that a cluster can have. */
const emptySlicesMax = 50;

/** Stamps between which log time has not paused. */
interface Run {
  readonly term: number;
  /** The leader's wall clock minus log time. */
  readonly originMs: number;
  /** Log time minus the member's monotonic clock, by the stamp that arrived fastest. */
  offsetMs: number;
}

/**
 * Gives a member's Raft node what it needs to count an outage or a stop.
 *
 * Among several voters, the anchor follows the stamps that the member applies, and only while its own clock confirms
 * the leader's. An old stamp, which it finds in its log or receives after an absence, would make it count too little. A
 * leader's slow clock would make it count too much.
 */
export class MemberOutages implements OutagePort {
  readonly #anchor: TimeAnchor;
  readonly #machine: MvccStateMachine;
  readonly #clock: Clock;
  readonly #wall: WallClock;
  /** This start has already counted the time since a backup, and has spared the leases. */
  readonly #isRestored: boolean;
  #stampMs = 0;
  #run: Run | undefined;

  constructor(
    anchor: TimeAnchor,
    machine: MvccStateMachine,
    ports: { readonly clock: Clock; readonly wall: WallClock },
    { start, entries }: LoadedLog,
  ) {
    this.#isRestored = entries.length === 0 && anchor.projectRestored(start.index) !== undefined;
    this.#anchor = anchor;
    this.#machine = machine;
    this.#clock = ports.clock;
    this.#wall = ports.wall;
  }

  /** Call it after entries are applied. @returns whether a run has begun, so that the anchor is outdated */
  applied(): boolean {
    const { stampMs, stampOriginMs: originMs } = this.#machine.time;
    if (stampMs === this.#stampMs || originMs === undefined) return false;
    this.#stampMs = stampMs;
    const { term } = this.#machine.applied();
    const offsetMs = stampMs - this.#clock.now();
    const run = this.#run;
    if (run?.term === term && Math.abs(originMs - run.originMs) <= driftMsMax) {
      run.offsetMs = Math.max(run.offsetMs, offsetMs);
      return false;
    }
    const isRecent = Math.abs(this.#wall.wallMs() - stampMs - originMs) <= skewMsMax;
    this.#run = isRecent ? { term, originMs, offsetMs } : undefined;
    return isRecent;
  }

  /** What log time would be now if it had not paused since the newest stamp, by the slower of the two clocks. */
  get unpausedMs(): number | undefined {
    const { stampMs, stampOriginMs } = this.#machine.time;
    if (this.#run === undefined || stampMs !== this.#stampMs || stampOriginMs === undefined) return undefined;
    return Math.floor(Math.min(this.#clock.now() + this.#run.offsetMs, this.#wall.wallMs() - stampOriginMs));
  }

  /** The log time of an only voter that recovers from a reboot. Its start may be cut short before it stamps. */
  get recoveredMs(): number | undefined {
    return this.reliesOnWallClock() ? this.unpausedMs : undefined;
  }

  project(): number | undefined {
    return this.#anchor.project();
  }

  reliesOnWallClock(): boolean {
    return !this.#isRestored && this.#anchor.isFromAnotherBoot;
  }

  /** Returns the log time at which an only voter continues. A stop counts here only if it may count for leases. */
  resume(logTimeMs: number): number {
    if (!this.reliesOnWallClock()) return this.#anchor.resume(logTimeMs);
    this.#anchor.reset(logTimeMs);
    return logTimeMs;
  }

  /** Without a key that has a TTL of its own, nothing would gain from the jump, and leases would be extended. */
  sparing(index: number): readonly Uint8Array[] | undefined {
    return this.#machine.time.hasTtlKeys ? sparingCommands(this.#machine, index) : undefined;
  }

  hasOverdue(logTimeMs: number): boolean {
    return this.#machine.time.hasOverdueUnspared(logTimeMs);
  }

  expiring(logTimeMs: number): readonly Uint8Array[] {
    for (let slice = 0; slice < emptySlicesMax; slice++) {
      const commands = expiryCommands(this.#machine, logTimeMs);
      if (commands.length > 0) return commands;
    }
    return [];
  }
}
