import type { CoterieError, ErrorCode } from '@coterie/errors';
import type { Clock, Random, SubmitResult } from '@coterie/raft';
import type { MvccLimits } from '@coterie/kv/commands';
import type { SessionReplica } from './replica.js';

/** What a proposer stands on. */
export interface ProposerOptions {
  readonly replica: SessionReplica;
  readonly clock: Clock;
  /**
   * Draws the nonces of sessions: it must not repeat what another process, or an earlier run of this one, has drawn.
   */
  readonly random: Random;
  /**
   * Names the data directory of this process: at least eight characters, the same at each start and another one in any
   * other directory. A session that a killed process has left ends when its successor opens one. Left out: it lives on
   * until it has been silent for its time.
   */
  readonly owner?: string;
  /**
   * Hands commands to whoever leads, in this order, best effort. The bytes must not be changed by anybody after it.
   *
   * @returns whether they were taken; if not, none of them was, they count as not submitted, and the reason is what a
   *   call ends with that was never submitted
   */
  readonly submit: (commands: readonly Uint8Array[]) => SubmitResult;
  /**
   * Whether a leader is known: a call that was never submitted ends with ERR_NO_LEADER without one. Left out: always.
   */
  readonly leaderKnown?: () => boolean;
  /**
   * Why the command of this sequence was refused, where somebody on its way to the log has put one that does nothing in
   * its place. Left out: nobody does that.
   */
  readonly errorOf?: (sequence: number, code: ErrorCode) => CoterieError | undefined;
  readonly limits?: Partial<MvccLimits>;
  /** The deadline of calls that set none, in ms; default 10,000. */
  readonly requestTimeoutMs?: number;
  /**
   * Whether a call that sets no deadline goes on waiting while others settle, and ends only when none has for
   * `requestTimeoutMs`. Default false.
   */
  readonly patient?: boolean | undefined;
  /**
   * When nothing was settled for about this long, everything open is sent again; default 1,000 ms, half of it by
   * chance.
   */
  readonly resendMs?: number;
}
