import type { CoterieError, ErrorCode } from '@coterie/errors';
import type { Clock, Random, SubmitResult } from '@coterie/raft';
import type { WriteTrace } from '@coterie/kv';
import type { MvccLimits } from '@coterie/kv/commands';
import type { SessionReplica } from './replica.js';

/** Options of a `Proposer`. */
export interface ProposerOptions {
  readonly replica: SessionReplica;
  readonly clock: Clock;
  /** The source of session nonces. It must not repeat those of another process or an earlier run. */
  readonly random: Random;
  /**
   * Identifies the data directory: at least eight characters, stable across restarts and unique to the directory. The
   * session of a killed process then ends when its successor opens one. Without it, that session lasts until its TTL.
   */
  readonly owner?: string;
  /**
   * Sends commands to the leader in order, best effort. Their bytes must not be modified afterwards.
   *
   * @param traces the trace of each command, if any is traced
   * @returns whether all were accepted; otherwise none was, and the reason explains a later timeout
   */
  readonly submit: (commands: readonly Uint8Array[], traces?: readonly (WriteTrace | null)[]) => SubmitResult;
  /** If set, it schedules the `submit` of a new write, so that writes issued meanwhile go with it. Default: at once. */
  readonly later?: (submit: () => void) => void;
  /** Whether a leader is known. Without one, an unsent write times out with ERR_NO_LEADER. Default: always. */
  readonly leaderKnown?: () => boolean;
  /** Why the member refuses all writes, if it does. Writes that were not submitted yet then fail with this error. */
  readonly whyPaused?: () => CoterieError | undefined;
  /** Returns the error for a command that was replaced by a no-op on its way to the log. */
  readonly errorOf?: (sequence: number, code: ErrorCode) => CoterieError | undefined;
  readonly limits?: Partial<MvccLimits>;
  /** New commands wait while this many bytes are submitted and unsettled. Resends never wait. Default: no limit. */
  readonly sentBytesMax?: number;
  /** The timeout of calls without `timeoutMs`, in ms. Default 10,000. */
  readonly requestTimeoutMs?: number;
  /** Whether the timeout of a call without `timeoutMs` restarts whenever another write settles. Default false. */
  readonly patient?: boolean | undefined;
  /** Pending commands are resent if none has settled for this many ms, with 25 % jitter. Default 1,000. */
  readonly resendMs?: number;
}
