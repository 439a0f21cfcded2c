import { CoterieError } from '@coterie/errors';
import type { EngineConnection, WaitingCall } from '@coterie/kv';

/** How often the application's thread checks on the worker. */
export const watchdogTickMs = 100;
/** A worker that has sent nothing for this long, although it was pinged, counts as hung. */
const hungAfterMs = 500;
/** Calls and streams that have no timeout. Closing a stream needs no answer. */
const endless = new Set(['stopped', 'statuses', 'tracedCommits', 'watch', 'channelFeed', 'channelSend']);

/** What a {@link HangWatchdog} needs. */
export interface WatchdogParts {
  readonly requestTimeoutMs: number;
  readonly now: () => number;
  /** Makes the worker send something. */
  readonly ping: () => Promise<unknown>;
}

/**
 * Enforces timeouts and abort signals while the worker hangs. A responsive engine does that itself, because only it
 * knows whether a write was sent.
 */
export class HangWatchdog {
  readonly #parts: WatchdogParts;
  readonly #connections: Pick<EngineConnection<unknown>, 'giveUp'>[] = [];
  #heard = false;
  #pinging = false;
  /** Counted in ticks, so that a blocked application is not mistaken for a hung worker. */
  #silentMs = 0;

  constructor(parts: WatchdogParts) {
    this.#parts = parts;
  }

  watch(connection: Pick<EngineConnection<unknown>, 'giveUp'>): void {
    this.#connections.push(connection);
  }

  /** The worker has sent a message. */
  heard(): void {
    this.#heard = true;
    this.#silentMs = 0;
  }

  tick(): void {
    const heard = this.#heard;
    this.#heard = false;
    if (heard) return;
    if (this.#pinging) this.#silentMs += watchdogTickMs;
    const nowMs = this.#parts.now();
    for (const connection of this.#connections) connection.giveUp((call) => this.#judge(call, nowMs));
  }

  #judge({ method, write, signal, timeoutMs, sinceMs }: WaitingCall, nowMs: number): CoterieError | undefined {
    if (endless.has(method)) return undefined;
    this.#ping();
    if (this.#silentMs < hungAfterMs) return undefined;
    const outcome = write ? { outcome: 'unknown' as const } : {};
    if (signal?.aborted === true)
      return new CoterieError('ERR_ABORTED', { message: 'the call was aborted', cause: signal.reason, ...outcome });
    const limitMs = timeoutMs ?? this.#parts.requestTimeoutMs;
    // The default timeout of a write restarts while others make progress, so only silence counts for it.
    const waitedMs = Math.min(nowMs - sinceMs, timeoutMs === undefined ? this.#silentMs : Infinity);
    if (limitMs === 0 || waitedMs < limitMs) return undefined;
    const message = `the call did not finish within ${Math.round(limitMs)} ms: the engine's thread is not responding`;
    return new CoterieError('ERR_TIMEOUT', { message, ...outcome });
  }

  #ping(): void {
    if (this.#pinging) return;
    this.#pinging = true;
    const answered = (): void => void (this.#pinging = false);
    this.#parts.ping().then(answered, answered);
  }
}
