import { CoterieError, invalid } from '@coterie/errors';
import type { CallControl } from '../../engine/engine.js';
import { isSignal, kindOf } from './arguments.js';
import { options, type CallName } from './option-table.js';
import type { CallOptions } from './call-options.js';

const plain: CallControl = Object.freeze({});

/**
 * Refuses a call that is already aborted.
 *
 * @throws CoterieError ERR_ABORTED, with the signal's reason as its cause
 */
export function throwIfAborted(signal: AbortSignal | undefined): void {
  if (signal?.aborted !== true) return;
  throw new CoterieError('ERR_ABORTED', { message: 'the call was aborted by its signal', cause: signal.reason });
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
