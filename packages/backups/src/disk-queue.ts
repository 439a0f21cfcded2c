import { hasCode } from '@coterie/errors';

/** Runs a call after the earlier ones. One without a signal is cleanup, which is never refused. */
export type DiskQueue = <T>(call: () => Promise<T>, signal?: AbortSignal) => Promise<T>;

/**
 * A file system call cannot be canceled, and keeps one of libuv's four threads until it returns. Retries on a disk that
 * hangs would take them all. So calls run one at a time, and fail at once behind one that the watchdog has abandoned.
 */
export function diskQueue(): DiskQueue {
  const unsettled: (AbortSignal | undefined)[] = [];
  let last: Promise<unknown> = Promise.resolve();
  return async (call, signal) => {
    if (signal !== undefined && unsettled.some((each) => hasCode(each?.reason, 'ERR_TIMEOUT')))
      throw new Error('an earlier call to this file system has not returned');
    unsettled.push(signal);
    const result = last.then(() => signal?.throwIfAborted()).then(call);
    last = Promise.allSettled([result]).then(() => unsettled.shift());
    return result;
  };
}
