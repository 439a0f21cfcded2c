import { channel, tracingChannel } from 'node:diagnostics_channel';
import { traceContextOf, type TraceContext } from './trace-context.js';

/** The message of the tracing channel `coterie.call`. All events of one call share it. It never contains a value. */
export interface TracedCall {
  /** Such as `put`, `txn` or `singleton.call`. */
  readonly operation: string;
  /** The name of the peer or client in this process, if it has one. */
  readonly member: string | undefined;
  /** The key, or the start of the range, including its namespace. */
  readonly key?: string | undefined;
  /** The name of a singleton service. */
  readonly service?: string;
  /** The method of a singleton service. */
  readonly method?: string;
  /** For `queue.add` and `queue.process`: the name of the queue. */
  readonly queue?: string;
  /** For `singleton.serve` and `queue.process`: the context of a caller in another process. */
  readonly parent?: TraceContext | undefined;
  /** A `start` subscriber sets this to continue its trace in other processes. */
  context?: TraceContext;
  /** A `start` subscriber sets this to run the call in a scope of its own. It must call `run` synchronously. */
  scope?: (run: () => void) => void;
  /** From `asyncStart` on: the store's revision, if the call returns one. */
  result?: { readonly revision?: number };
  /** From `error` on: what the call threw. */
  error?: unknown;
}

/** The leader's part of one traced write. */
export interface TracedWrite {
  /** The context of the call. */
  readonly parent: TraceContext;
  /** When the write reached the leader, in ms since the epoch. */
  readonly startMs: number;
  /** Until the leader had applied it: queueing, replication, fsync and apply. */
  readonly durationMs: number;
  /** The error code, if apply refused the write. */
  readonly refused?: string;
}

/** The message of the channel `coterie.commit`: the traced writes of one log entry, on the leader that took them. */
export interface TracedCommit {
  /** The leader's name. */
  readonly member: string;
  /** The index of the log entry. */
  readonly index: number;
  readonly writes: readonly TracedWrite[];
}

/** Events around calls. Check `hasSubscribers` before building a message. */
// Newer versions of @types/node swap the two type parameters, and refuse `unknown` as the first.
// eslint-disable-next-line @typescript-eslint/no-explicit-any -- the only type that fits any store in both orders
export const callChannel = tracingChannel<any, TracedCall>('coterie.call');
/** Publishes a {@link TracedCommit} for each log entry with traced writes. */
export const commitChannel = channel('coterie.commit');

/**
 * Publishes the events of `TracingChannel.tracePromise` around a call. That method would also publish the call's
 * result, which contains values.
 *
 * @param run receives the context that a subscriber has set
 * @param summarize returns what subscribers may see of the result
 */
export function traceCall<T>(
  call: TracedCall,
  run: (context: TraceContext | undefined) => T | PromiseLike<T>,
  summarize: (result: T) => NonNullable<TracedCall['result']> = () => ({}),
): Promise<T> {
  const { start, end, asyncStart, asyncEnd, error } = callChannel;
  // `Reflect.set` does not throw if a subscriber has frozen the message.
  const settle = async (): Promise<T> => {
    const running = runInScope(call, async () => run(traceContextOf(call.context)));
    end.publish(call);
    try {
      const result = await running;
      Reflect.set(call, 'result', summarize(result));
      return result;
    } catch (thrown) {
      Reflect.set(call, 'error', thrown);
      error.publish(call);
      throw thrown;
    } finally {
      asyncStart.publish(call);
      asyncEnd.publish(call);
    }
  };
  return start.runStores(call, settle);
}

/** Runs `run` exactly once and synchronously, whatever the subscriber's `scope` does. */
function runInScope<T>(call: TracedCall, run: () => Promise<T>): Promise<T> {
  let running: Promise<T> | undefined;
  const once = (): Promise<T> => (running ??= run());
  try {
    call.scope?.(() => void once());
  } catch {
    // The call then runs without the scope.
  }
  return once();
}
