import type { Clock } from '@coterie/raft';
import { lacksDescriptor } from './classic-error.js';
import type { ThreadPoolMonitor } from './thread-pool-monitor.js';

/**
 * How long a read may wait for a thread of the shared pool before this one begins to read by itself: several times what
 * it takes, or a processor that is busy would do the same work twice.
 */
const hedgeAfterMs = 8;
const hedgeAfterPerKeyMs = 0.1;
/** How long it reads at a stretch; one record more may be on its way. */
const stretchMs = 2;

/** The values of keys, in their order, or what went wrong. */
type Values = (error: Error | undefined, values: readonly (Uint8Array | undefined)[]) => void;

/** The threads that a process has for reads and for whatever its application gives them, and time to wait for them. */
export interface SharedPool {
  readonly monitor: ThreadPoolMonitor;
  readonly clock: Clock;
}

/**
 * A read by the shared pool of threads, or by this thread where the pool is occupied; whoever is first answers.
 *
 * Entries wait for what they read, and with them every write behind them. The pool's four threads are the
 * application's too: a few derivations of passwords keep them for hundreds of milliseconds, while what is read here
 * mostly lies in the page cache, a few microseconds away. Not while a read that the pool has begun is late: see
 * {@link ThreadPoolMonitor}.
 *
 * @param byPool begins the read by the pool; answers later, never from inside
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
      // The pool's read tries that again.
      if (!lacksDescriptor(error)) answer(error as Error, []);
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
