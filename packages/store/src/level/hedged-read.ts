import { hasCode } from '@coterie/errors';
import type { Clock } from '@coterie/raft';
import { cannotOpenYet } from './classic-error.js';
import type { ThreadPoolMonitor } from './thread-pool-monitor.js';

/**
 * How long a read waits for the thread pool before this thread starts reading too. Several times a read's duration, or
 * a busy CPU would do the same work twice.
 */
const hedgeAfterMs = 8;
const hedgeAfterPerKeyMs = 0.1;
/** How long this thread reads without yielding. One more record may follow. */
const stretchMs = 2;

/** The values of keys, in their order, or what went wrong. */
type Values = (error: Error | undefined, values: readonly (Uint8Array | undefined)[]) => void;

/** The thread pool that reads share with the application, and a clock. */
export interface SharedPool {
  readonly monitor: ThreadPoolMonitor;
  readonly clock: Clock;
}

/**
 * Reads through the thread pool, and also on this thread if the pool is busy. The first result wins.
 *
 * An entry waits for its reads, and so does every later write. The application shares the pool's four threads: a few
 * password hashes occupy them for hundreds of milliseconds, while a read from the page cache takes microseconds. This
 * thread does not read while the disk is stalled: see {@link ThreadPoolMonitor}.
 *
 * @param byPool starts the pool's read; never calls back synchronously
 * @param read reads one key on this thread
 */
export function hedgedRead(
  byPool: (done: Values) => void,
  keys: readonly string[],
  read: (key: string) => Uint8Array | undefined,
  done: Values,
  { monitor, clock }: SharedPool,
): void {
  const own: (Uint8Array | undefined)[] = [];
  let open = true;
  const answer: Values = (error, values) => {
    if (!open) return;
    open = false;
    clock.clearInterval(timer);
    done(error, values);
  };
  let looked = false;
  const readOn = (): void => {
    if (!looked) {
      looked = true;
      monitor.probe();
      return;
    }
    given.late = true;
    if (monitor.diskStalled) return;
    const from = clock.now();
    try {
      while (own.length < keys.length && clock.now() - from < stretchMs) own.push(read(keys[own.length]!));
    } catch (error) {
      // The pool's read retries after the first kind of error, and waits for a store that is being reopened.
      if (!cannotOpenYet(error) && !hasCode(error, 'ERR_CLOSED')) answer(error as Error, []);
      return;
    }
    if (own.length === keys.length) answer(undefined, own);
  };
  const timer = clock.setInterval(readOn, (hedgeAfterMs + keys.length * hedgeAfterPerKeyMs) / 2);
  byPool((error, values) => {
    monitor.answered(given);
    answer(error, values);
  });
  const given = monitor.track();
}
