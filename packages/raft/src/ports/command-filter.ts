/**
 * Lets a leader drop duplicate commands. Proposers resend pending commands until they settle, so without a filter a
 * slow leader would fill its queue and log with copies.
 *
 * The filter is only an optimization, so a duplicate that passes must be harmless. It may drop a command only if this
 * leader already has it in its queue or log, and will apply it if it stays leader.
 */
export interface CommandFilter {
  /**
   * Called when a command reaches this leader.
   *
   * @returns true to accept it, false for a duplicate
   */
  take(command: Uint8Array): boolean;
  /**
   * Whether the state machine accepts only one command of this kind per entry. A second one then starts a new entry.
   */
  oncePerEntry?(command: Uint8Array): boolean;
  /** Whether a command must be the first of its entry, because earlier commands kept postponing it. */
  startsEntry?(command: Uint8Array): boolean;
  /** Called when the leader, role or term changes, because accepted commands may have been lost. */
  forget(): void;
  /** Commands of different sources may pass each other while the leader delays them. Default: none may. */
  sourceOf?(command: Uint8Array): number | undefined;
}
