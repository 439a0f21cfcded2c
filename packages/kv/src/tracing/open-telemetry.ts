import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { invalid } from '@coterie/errors';
import { flag, kindOf } from '../api/options/arguments.js';
import { checkOptionNames } from '../api/options/option-checks.js';
import { callChannel, commitChannel, type TracedCall, type TracedCommit } from './channels.js';
import type { TracingApi, TracingProvider, TracingSpan } from './open-telemetry-api.js';
import type { TraceContext } from './trace-context.js';

/** Options of {@link traceWithOpenTelemetry}. */
export interface TracingOptions {
  /** Default: the global provider, even if it is registered later. */
  tracerProvider?: TracingProvider | undefined;
  /** Records each call's key as `coterie.key`. Default false. Values are never recorded. */
  keys?: boolean | undefined;
  /** Skips calls that are made outside any span, such as the background work of recipes. Default false. */
  requireParentSpan?: boolean | undefined;
}

/** A running OpenTelemetry adapter. */
export interface Tracing extends Disposable, AsyncDisposable {
  /** Stops tracing. Calls that are in progress still end their spans. Idempotent. */
  close(): void;
}

/** `SpanKind` and `SpanStatusCode.ERROR`, which are stable in API 1.x. */
const kinds = { internal: 0, server: 1, client: 2, producer: 3, consumer: 4 } as const;
/** All other calls are of the kind `client`. */
const kindsOfCalls: Readonly<Record<string, number>> = {
  'singleton.serve': kinds.server,
  'queue.add': kinds.producer,
  'queue.process': kinds.consumer,
};
const errorStatus = { code: 2 };
/** The SDK's default limit of links per span. */
const linksMax = 128;

class Adapter implements Tracing {
  readonly #api: TracingApi;
  readonly #options: TracingOptions;
  readonly #spans = new Map<TracedCall, TracingSpan>();
  #closed = false;

  constructor(api: TracingApi, given: TracingOptions) {
    this.#api = api;
    this.#options = given;
    subscribe(callChannel.start.name, this.#onStart);
    subscribe(callChannel.asyncEnd.name, this.#onEnd);
    subscribe(commitChannel.name, this.#onCommit);
  }

  readonly #onStart = this.#guarded((call: TracedCall) => this.#start(call));
  readonly #onEnd = this.#guarded((call: TracedCall) => this.#end(call));
  readonly #onCommit = this.#guarded((commit: TracedCommit) => this.#commit(commit));

  close(): void {
    this.#closed = true;
    unsubscribe(callChannel.start.name, this.#onStart);
    unsubscribe(commitChannel.name, this.#onCommit);
    if (this.#spans.size === 0) unsubscribe(callChannel.asyncEnd.name, this.#onEnd);
  }

  [Symbol.dispose](): void {
    this.close();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.close();
  }

  /** Node.js turns a subscriber's exception into an uncaught one. A faulty span processor must not end the process. */
  #guarded<T>(subscriber: (message: T) => void): (message: unknown) => void {
    return (message) => {
      try {
        subscriber(message as T);
      } catch (error) {
        this.#api.diag?.error('coterie could not record a span', error);
      }
    };
  }

  #startSpan(name: string, spanOptions: object, parent: unknown): TracingSpan {
    // Looked up each time, because the application may set up its SDK later.
    return (this.#options.tracerProvider ?? this.#api.trace).getTracer('coterie').startSpan(name, spanOptions, parent);
  }

  #start(call: TracedCall): void {
    const { trace, context } = this.#api;
    const { operation } = call;
    const parent =
      call.parent === undefined
        ? context.active()
        : trace.setSpanContext(this.#api.ROOT_CONTEXT, this.#remote(call.parent));
    if (this.#options.requireParentSpan === true && trace.getSpan(parent) === undefined) return;
    const attributes = {
      ...conventionsOf(call),
      ...(call.member !== undefined && { 'coterie.member': call.member }),
      ...(this.#options.keys === true && call.key !== undefined && { 'coterie.key': call.key }),
    };
    const kind = kindsOfCalls[operation] ?? kinds.client;
    const span = this.#startSpan(`coterie.${operation}`, { kind, attributes }, parent);
    this.#spans.set(call, span);
    call.context = contextOf(span);
    call.scope = (run) => void context.with(trace.setSpan(parent, span), run);
  }

  #end(call: TracedCall): void {
    const span = this.#spans.get(call);
    if (span === undefined) return;
    this.#spans.delete(call);
    if (this.#closed) this.close();
    if (call.result?.revision !== undefined) span.setAttribute('coterie.revision', call.result.revision);
    // Without the message, which may quote a key or the application's data.
    if ('error' in call) fail(span, errorTypeOf(call.error));
    span.end();
  }

  /** Each write gets a span in its caller's trace. A batch has many parents, so it is linked to them instead. */
  #commit({ member, index, writes }: TracedCommit): void {
    const { trace, ROOT_CONTEXT } = this.#api;
    const attributes = { 'coterie.member': member, 'coterie.log.index': index };
    const links = writes.length > 1 ? [{ context: this.#batch(writes, attributes).spanContext() }] : [];
    for (const { parent, startMs, durationMs, refused } of writes) {
      const caller = trace.setSpanContext(ROOT_CONTEXT, this.#remote(parent));
      const spanOptions = { kind: kinds.server, startTime: startMs, attributes, links };
      const span = this.#startSpan('coterie.commit', spanOptions, caller);
      if (refused !== undefined) fail(span, refused);
      span.end(startMs + durationMs);
    }
  }

  #batch(writes: TracedCommit['writes'], shared: object): TracingSpan {
    const links = writes.slice(0, linksMax).map(({ parent }) => ({ context: this.#remote(parent) }));
    const startTime = writes.reduce((first, { startMs }) => Math.min(first, startMs), Infinity);
    const attributes = { ...shared, 'coterie.batch.writes': writes.length };
    const spanOptions = { kind: kinds.internal, startTime, attributes, links };
    const span = this.#startSpan('coterie.batch', spanOptions, this.#api.ROOT_CONTEXT);
    span.end(writes.reduce((last, { startMs, durationMs }) => Math.max(last, startMs + durationMs), startTime));
    return span;
  }

  /** The `SpanContext` of a span in another process. */
  #remote({ traceparent, tracestate }: TraceContext): object {
    const [, traceId, spanId, flags = ''] = traceparent.split('-');
    const traceState = tracestate === undefined ? undefined : this.#api.createTraceState?.(tracestate);
    return { traceId, spanId, traceFlags: Number.parseInt(flags, 16), traceState, isRemote: true };
  }
}

/** The attributes of OpenTelemetry's semantic conventions. */
function conventionsOf({ operation, service, method, queue }: TracedCall): object {
  if (queue !== undefined) return { 'messaging.system': 'coterie', 'messaging.destination.name': queue };
  if (service !== undefined) return { 'rpc.system': 'coterie', 'rpc.service': service, 'rpc.method': method };
  return { 'db.system.name': 'coterie', 'db.operation.name': operation };
}

/** Does not use the global propagator, which may be set to another format and would also send baggage. */
function contextOf(span: TracingSpan): TraceContext {
  const { traceId, spanId, traceFlags, traceState } = span.spanContext();
  const traceparent = `00-${traceId}-${spanId}-${traceFlags.toString(16).padStart(2, '0')}`;
  return traceState === undefined ? { traceparent } : { traceparent, tracestate: traceState.serialize() };
}

function fail(span: TracingSpan, type: string): void {
  span.setAttribute('error.type', type);
  span.setStatus(errorStatus);
}

function errorTypeOf(error: unknown): string {
  const { code, name } = (error ?? {}) as { code?: unknown; name?: unknown };
  if (typeof code === 'string') return code;
  return typeof name === 'string' ? name : '_OTHER';
}

/**
 * Records OpenTelemetry spans for all peers, clients and stores in this process. Call it once in each process. It
 * registers nothing with OpenTelemetry.
 *
 * @param api the application's own module: `import * as api from '@opentelemetry/api'`
 * @throws CoterieError ERR_INVALID_ARGUMENT
 */
export function traceWithOpenTelemetry(api: TracingApi, opts: TracingOptions = {}): Tracing {
  const module = api as Partial<TracingApi> | undefined;
  const isApi = typeof module?.trace?.getTracer === 'function' && typeof module.context?.with === 'function';
  if (!isApi || module.ROOT_CONTEXT === undefined)
    throw invalid('api', "must be the whole module: import * as api from '@opentelemetry/api'");
  if (typeof opts !== 'object' || opts === null) throw invalid('options', `must be an object, not ${kindOf(opts)}`);
  checkOptionNames('', opts, { tracerProvider: true, keys: true, requireParentSpan: true });
  const { tracerProvider } = opts;
  if (tracerProvider !== undefined && typeof tracerProvider?.getTracer !== 'function')
    throw invalid('tracerProvider', 'must be a TracerProvider');
  const keys = flag(opts.keys, 'keys');
  const requireParentSpan = flag(opts.requireParentSpan, 'requireParentSpan');
  return new Adapter(api, { tracerProvider, keys, requireParentSpan });
}
