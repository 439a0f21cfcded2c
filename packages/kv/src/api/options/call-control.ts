import { CoterieError, invalid } from '@coterie/errors';
import type { CallControl } from '../../engine/engine.js';
import { isSignal, kindOf } from './arguments.js';
import { options, type CallName } from './option-table.js';
import type { CallOptions } from './call-options.js';

/** Further properties of an error. */
type Marks = { readonly outcome?: 'not-applied' };

const plain: CallControl = Object.freeze({});

/**
 * Refuses a call that is already aborted.
 *
 * @throws CoterieError ERR_ABORTED, with the signal's reason as its cause
 */
export function throwIfAborted(signal: AbortSignal | undefined, marks?: Marks): void {
  if (signal?.aborted !== true) return;
  throw new CoterieError('ERR_ABORTED', {
    message: 'the call was aborted by its signal',
    cause: signal.reason,
    ...marks,
  });
}

/** Validates an optional signal of any realm. */
export function signalOf(signal: AbortSignal | undefined): AbortSignal | undefined {
  if (signal !== undefined && !isSignal(signal)) throw invalid('signal', 'must be an AbortSignal');
  return signal;
}

/**
 * Validates the names of a call's options, and converts its signal and timeout for the engine.
 *
 * @throws CoterieError ERR_INVALID_ARGUMENT, ERR_ABORTED or ERR_TIMEOUT; the call must not be sent then
 */
export function callControl(given: CallOptions | undefined, call: CallName = 'a management call'): CallControl {
  return controlOf(options(given, call));
}

/** Like `callControl`, for options whose names are already validated. */
export function controlOf(opts: CallOptions | undefined): CallControl {
  if (opts === undefined) return plain;
  const { timeoutMs } = opts;
  const signal = signalOf(opts.signal);
  if (timeoutMs === undefined && signal === undefined) return plain;
  throwIfAborted(signal);
  if (timeoutMs === undefined) return { signal };
  if (typeof timeoutMs !== 'number' || Number.isNaN(timeoutMs) || timeoutMs < 0) {
    throw invalid(
      'timeoutMs',
      `must be a non-negative number, not ${typeof timeoutMs === 'number' ? timeoutMs : kindOf(timeoutMs)}`,
    );
  }
  if (timeoutMs === 0) throw new CoterieError('ERR_TIMEOUT', { message: 'timeoutMs is 0: nothing was sent' });
  // 0 means "no timeout" to the engine. A Node.js timer above 2^31-1 ms fires at once, so that is no timeout too.
  return { signal, timeoutMs: timeoutMs > 2 ** 31 - 1 ? 0 : timeoutMs };
}

/**
 * `timeoutMs` covers a call of several steps, so each step gets the remaining time. The returned function throws after
 * an abort or the deadline.
 *
 * @param marks the properties of those errors. A read has no outcome
 */
export function deadline(
  control: CallControl,
  clock: { now(): number },
  marks: Marks = { outcome: 'not-applied' },
): () => CallControl {
  const { timeoutMs, signal } = control;
  const until = timeoutMs === undefined || timeoutMs === 0 ? undefined : clock.now() + timeoutMs;
  return () => {
    throwIfAborted(signal, marks);
    if (until === undefined) return control;
    const left = until - clock.now();
    // Never pass 0, which means "no timeout" to the engine.
    if (left <= 0)
      throw new CoterieError('ERR_TIMEOUT', { message: `the call took longer than ${timeoutMs} ms`, ...marks });
    return { signal, timeoutMs: left };
  };
}
