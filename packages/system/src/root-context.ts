import { AsyncResource } from 'node:async_hooks';

// Node.js cannot create an empty context, so this is the one in which Coterie was loaded.
const root = new AsyncResource('coterie');

/**
 * Runs a function outside the caller's async context, for timers, sockets and loops that outlive the call that starts
 * them. They would otherwise keep that request's `AsyncLocalStorage` data in memory, and add their work to its trace.
 *
 * A caller that awaits the result continues in its own context.
 */
export function inRootContext<T>(fn: () => T): T {
  return root.runInAsyncScope(fn);
}
