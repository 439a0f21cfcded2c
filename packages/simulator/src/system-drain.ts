/**
 * Runs all pending promise reactions, however deep their chains: a `nextTick` callback queued from a reaction runs once
 * none is left. A simulated world awaits nothing real, so it is then idle until the next virtual task. An event-loop
 * iteration would do the same at many times the cost.
 *
 * Call it only from a promise reaction, such as any code after an `await`.
 */
export function drainMicrotasks(): Promise<void> {
  return new Promise((resolve) => {
    process.nextTick(resolve);
  });
}

/** Yields to the real event loop, for example for messages from other processes. */
export function eventLoopTurn(): Promise<void> {
  return new Promise((resolve) => setImmediate(resolve));
}
