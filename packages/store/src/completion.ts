/**
 * Turns a call of a callback port into a promise.
 *
 * Ports use callbacks so that the simulator decides when an operation completes. The continuation may be a microtask,
 * because microtasks run in a deterministic order.
 */
export function completion<T>(call: (done: (error: Error | undefined, result?: T) => void) => void): Promise<T> {
  return new Promise((resolve, reject) => {
    call((error, result) => {
      if (error === undefined) resolve(result as T);
      else reject(error);
    });
  });
}

/** Runs a function later, after what already waits on the event loop: `setImmediate`, or the simulator's own. */
export type Defer = (fn: () => void) => void;

/** Yields to the event loop once. */
export function nextTurn(defer: Defer): Promise<void> {
  return new Promise((resolve) => defer(resolve));
}
