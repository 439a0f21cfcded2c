import { inRootContext } from '@coterie/system';
import type { BinaryKey } from '../command/binary-key.js';
import type { WriteRequest } from '../command/operation.js';
import type { KvEngine, RangeRequest } from '../engine/engine.js';
import { callChannel, traceCall } from './channels.js';
import { currentHandover } from './handover.js';
import { isSampled, type TraceContext, type WriteTrace } from './trace-context.js';

/** A write request as it crosses the engine boundary. The command encoders ignore `trace`. */
export type TracedRequest = WriteRequest & { readonly trace?: WriteTrace };

/** A lookup delays a singleton call by at most this long. */
const lookupTimeoutMs = 1_000;

/** Publishes an engine's calls on the tracing channel. Streams, lease renewals and `subscribers` are not traced. */
export function tracedEngine(engine: KvEngine, member: string | undefined): KvEngine {
  function traced<T extends object | undefined>(
    operation: string,
    key: BinaryKey | undefined,
    run: (context: TraceContext | undefined) => Promise<T>,
  ): Promise<T> {
    const call = { operation, member, key: key === undefined ? key : Buffer.from(key, 'latin1').toString() };
    // The engine's work is shared between calls, so it belongs to no caller's context.
    return traceCall(call, (context) => inRootContext(() => run(context)), revisionOf);
  }
  // Separate functions, so that the untraced path allocates no closure context.
  const write: KvEngine['write'] = (request, control) => {
    const handover = currentHandover();
    return traced(request.kind, keyOf(request), (context) =>
      engine.write(withTrace(request, context, handover), control),
    );
  };
  const get: KvEngine['get'] = (request, control) => traced('get', request.key, () => engine.get(request, control));
  const range: KvEngine['range'] = (request, control) =>
    traced(rangeOperation(request), request.range.start, () => engine.range(request, control));
  const lease: KvEngine['lease'] = (request, control) =>
    traced('getLease', undefined, () => engine.lease(request, control));
  const versions: NonNullable<KvEngine['versions']> = (request, control) => {
    const read = () => engine.versions!(request, control);
    return callChannel.hasSubscribers ? traced('history', request.key, read) : read();
  };
  return {
    write: (request, control) =>
      callChannel.hasSubscribers && request.kind !== 'renewLeases'
        ? write(request, control)
        : engine.write(request, control),
    get: (request, control) =>
      callChannel.hasSubscribers && request.handover !== true ? get(request, control) : engine.get(request, control),
    range: (request, control) =>
      callChannel.hasSubscribers ? range(request, control) : engine.range(request, control),
    lease: (request, control) =>
      callChannel.hasSubscribers ? lease(request, control) : engine.lease(request, control),
    ...(engine.versions && { versions }),
    iterate: (request) => engine.iterate(request),
    watch: (request) => engine.watch(request),
    leases: (request) => engine.leases(request),
    ...(engine.subscribers && { subscribers: (request, control) => engine.subscribers!(request, control) }),
  };
}

/** Asks the engine for the context that was handed over with a key. Only a peer's engine has one. */
export async function lookUpHandover(engine: KvEngine, key: BinaryKey): Promise<unknown> {
  const answer = await engine.get({ key, consistency: 'serializable', handover: true }, { timeoutMs: lookupTimeoutMs });
  return 'handover' in answer ? answer.handover : undefined;
}

function withTrace(request: WriteRequest, context?: TraceContext, handover?: TraceContext): TracedRequest {
  const write = context !== undefined && isSampled(context) ? context : undefined;
  // An unsampled context is handed over too, so that the other process does not start a trace of its own.
  if (write === undefined && handover === undefined) return request;
  return { ...request, trace: { ...(write && { write }), ...(handover && { handover }) } };
}

function rangeOperation({ keys, ttl }: RangeRequest): string {
  if (ttl === true) return 'ttl';
  return keys === undefined ? 'range' : 'getMany';
}

function keyOf(request: WriteRequest): BinaryKey | undefined {
  if (request.kind === 'put' || request.kind === 'add') return request.key;
  return request.kind === 'delete' ? request.range.start : undefined;
}

function revisionOf(result: object | undefined): { readonly revision?: number } {
  return result !== undefined && 'revision' in result ? { revision: result.revision as number } : {};
}
