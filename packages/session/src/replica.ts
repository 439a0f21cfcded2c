import type { CommandOutcome, WriteRequest, WriteResult } from '@coterie/kv/commands';

/** The stored outcome of a command: `'gone'` if it was evicted, `'not-seen'` if the command is not applied yet. */
export type KeptOutcome = CommandOutcome | 'gone' | 'not-seen';

/** The replicated sessions, as of the last applied entry. */
export interface SessionLookup {
  has(session: number): boolean;
  /** The live session that was opened with this nonce. */
  find(nonce: string): number | undefined;
  /** The highest applied sequence, or 0 before the first. */
  lastSequence(session: number): number;
  /** The outcome of a command. `'gone'` means that it was applied and its outcome is no longer stored. */
  outcome(session: number, sequence: number): KeptOutcome;
}

/**
 * Receives session events in log order, after the whole entry is applied. It must not throw or call back into apply.
 */
export interface SessionListener {
  /**
   * A session was opened, or refused for now if `session` is undefined. With `full`, the session table is full.
   * Otherwise the entry had already opened another session.
   */
  opened(nonce: string, session: number | undefined, full?: boolean): void;
  /** A command was applied or finally refused. A duplicate reports the first outcome, if that is still stored. */
  settled(session: number, sequence: number, outcome: KeptOutcome): void;
  /**
   * Sequence `refused` was refused because `expected` is not applied yet: resend from `expected`. If both are equal,
   * apply has postponed the command.
   */
  gap(session: number, expected: number, refused: number): void;
  /** The session does not exist. Its unsettled commands were not applied and never will be. */
  ended(session: number): void;
  /** A snapshot replaced the state. The commands that it covers were not reported. */
  rebound(): void;
}

/** What a proposer needs from its local replica. */
export interface SessionReplica {
  readonly sessions: SessionLookup;
  /** Listeners are notified in the order in which they were added. */
  listen(listener: SessionListener): void;
  /**
   * Reconstructs the parts of a result that a session does not store (previous values and ranges). It runs the request
   * again on the state before it.
   *
   * @throws CoterieError ERR_RESULT_GONE with outcome 'applied' if that state is compacted
   */
  recall(request: WriteRequest, kept: WriteResult): Promise<WriteResult>;
}
