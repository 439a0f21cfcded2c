import type { Index } from '../core/messages.js';

/** What a member needs in order to count the time during which its cluster had no leader. */
export interface OutagePort {
  /**
   * The least that log time would be now if it had not paused since the newest stamp that was applied, by clocks that
   * outlast the process. Undefined if that is unknown.
   */
  project(): number | undefined;
  /** Whether the wall clock alone gives that projection, as after a reboot. An only voter then recovers too. */
  reliesOnWallClock(): boolean;
  /**
   * The commands of one entry that makes up for its own jump of log time, wherever an outage must not count.
   *
   * @param index the entry's. Every earlier entry with commands has been applied
   * @returns undefined if log time must not jump
   */
  sparing(index: Index): readonly Uint8Array[] | undefined;
  /** Whether anything that must not be served has expired by this log time. */
  hasOverdue(logTimeMs: number): boolean;
  /** The commands of one entry that deletes the next part of that. */
  expiring(logTimeMs: number): readonly Uint8Array[];
}
