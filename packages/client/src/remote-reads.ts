import { CoterieError, hasCode } from '@coterie/errors';
import type { CallControl } from '@coterie/kv';
import type { Deadlines, MemberEngine } from '@coterie/session';
import { backoffDelay, RetryBudget } from '@coterie/system';
import { isGone, timeoutError } from './call-errors.js';
import type { MemberPool } from './member-pool.js';
import type { ClientPorts, MemberLink } from './ports.js';
import { withCause } from './trouble.js';

/** The wait before a call is sent again: at random up to a bound that doubles from the first to the longest. */
const firstPauseMs = 10;
const longestPauseMs = 500;

/** One attempt of a read, with the time that remains. */
export type Ask<T> = (engine: MemberEngine, control: CallControl) => Promise<T>;
/** An attempt without a message, if one is possible. It enforces its own timeout. */
export type AskHost<T> = (link: MemberLink, control: CallControl) => Promise<T> | undefined;

/** Sends reads to the current member, and repeats them after a failover. */
export class RemoteReads {
  readonly #pool: MemberPool;
  readonly #ports: ClientPorts;
  readonly #deadlines: Deadlines;
  readonly #requestTimeoutMs: number;
  readonly #shown: (revision: number) => void;
  /** A fifth of all calls may be repeated after a member had no capacity for them. */
  readonly #budget = new RetryBudget(0.2, 1_000, 10_000);
  /** The messages that await an answer. An attempt without a message would overtake them. */
  #sent = 0;

  /** @param shown receives the revision of each answer */
  constructor(
    pool: MemberPool,
    ports: ClientPorts,
    deadlines: Deadlines,
    requestTimeoutMs: number,
    shown: (revision: number) => void,
  ) {
    this.#pool = pool;
    this.#ports = ports;
    this.#deadlines = deadlines;
    this.#requestTimeoutMs = requestTimeoutMs;
    this.#shown = shown;
  }

  async read<T extends { readonly revision?: number } | undefined | object | null>(
    what: string,
    control: CallControl,
    ask: Ask<T>,
    askHost?: AskHost<T>,
  ): Promise<T> {
    const pool = this.#pool;
    const { clock } = this.#ports;
    const timeoutMs = control.timeoutMs ?? this.#requestTimeoutMs;
    const untilMs = timeoutMs === 0 ? Infinity : clock.now() + timeoutMs;
    this.#budget.called();
    pool.enter('call');
    try {
      for (let attempt = 0; ; attempt++) {
        // Also with a connection, so that earlier writes are submitted first. They wait for a microtask too.
        const link = await (pool.current ?? pool.link(what, this.#rest(control, untilMs)));
        const end = pool.awaiting(link);
        const rest = this.#rest(control, untilMs);
        const hosted = this.#sent === 0 ? askHost?.(link, rest) : undefined;
        if (hosted === undefined) this.#sent++;
        try {
          const answer = await (hosted ?? this.#deadlines.race(what, rest, timeoutMs, () => ask(link.engine, rest)));
          if (answer !== null && answer !== undefined && 'revision' in answer) this.#shown(answer.revision);
          return answer;
        } catch (error) {
          if (hasCode(error, 'ERR_TIMEOUT') && timeoutMs > 0) throw timeoutError(what, timeoutMs, error);
          // A member's ERR_CLOSED must not reach the caller, who would take it to mean that this client is closed.
          const lost = isGone(error) && !pool.closed;
          if (clock.now() >= untilMs) throw lost ? timeoutError(what, timeoutMs, error) : error;
          if (!lost && (control.signal?.aborted === true || !this.#passes(error))) throw error;
          if (isGone(error)) pool.distrust(link);
          await this.pause(attempt, control.signal, untilMs - clock.now());
        } finally {
          if (hosted === undefined) this.#sent--;
          end();
        }
      }
    } catch (error) {
      throw withCause(error, pool);
    } finally {
      pool.leave('call');
    }
  }

  /** Waits before another attempt. */
  pause(attempt: number, signal: AbortSignal | undefined, msMax = Infinity): Promise<void> {
    const ms = this.#ports.random() * backoffDelay(firstPauseMs, longestPauseMs, attempt);
    return this.#deadlines.pause(Math.max(1, Math.min(ms, msMax)), signal);
  }

  #rest({ signal }: CallControl, untilMs: number): CallControl {
    return { signal, timeoutMs: untilMs === Infinity ? 0 : Math.max(1, Math.ceil(untilMs - this.#ports.clock.now())) };
  }

  /** Whether another try may do better. */
  #passes(error: unknown): boolean {
    if (this.#pool.closed || !(error instanceof CoterieError)) return false;
    // The pool leaves a member that is lost, has failed or is rebuilding, so these retries need no budget.
    if (isGone(error) || error.code === 'ERR_STORAGE' || (error.retryable && error.code === 'ERR_CORRUPT')) return true;
    return error.retryable && error.code === 'ERR_OVERLOADED' && this.#budget.retry();
  }
}
