import { systemScheduler } from './system-time.js';

/** Listeners that are called in one event-loop iteration. Each takes a few microseconds. */
const listenersPerSlice = 256;

interface Ends {
  readonly all: Set<() => void>;
  readonly listener: () => void;
}

const endsOf = new WeakMap<AbortSignal, Ends>();

/**
 * Calls `end` when the signal fires. All callers share one listener per signal: adding a listener scans the existing
 * ones, so 100,000 watches on one signal would take minutes to open.
 *
 * @returns a function that unsubscribes; the last one removes the listener
 */
export function onceAborted(signal: AbortSignal, end: () => void): () => void {
  const ends = endsOf.get(signal) ?? listen(signal);
  ends.all.add(end);
  return () => {
    if (!ends.all.delete(end) || ends.all.size > 0 || endsOf.get(signal) !== ends) return;
    endsOf.delete(signal);
    signal.removeEventListener('abort', ends.listener);
  };
}

function listen(signal: AbortSignal): Ends {
  const all = new Set<() => void>();
  const listener = (): void => {
    endsOf.delete(signal);
    drainInSlices(all, (end) => end());
  };
  const ends = { all, listener };
  endsOf.set(signal, ends);
  signal.addEventListener('abort', listener, { once: true });
  return ends;
}

/** Empties a set of listeners and notifies each. A large set takes several event-loop iterations. */
export function drainInSlices<T>(listeners: Set<T>, notify: (listener: T) => void): void {
  let notified = 0;
  for (const listener of listeners) {
    if (notified++ === listenersPerSlice) {
      systemScheduler.defer(() => drainInSlices(listeners, notify));
      return;
    }
    listeners.delete(listener);
    notify(listener);
  }
}
