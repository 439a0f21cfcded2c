/* eslint-disable @typescript-eslint/no-explicit-any -- the application's copy of the API has the exact types */

/** The identity of an OpenTelemetry span. */
export interface TracingSpanContext {
  readonly traceId: string;
  readonly spanId: string;
  readonly traceFlags: number;
  readonly traceState?: { serialize(): string } | undefined;
}

/** The part of an OpenTelemetry `Span` that Coterie uses. */
export interface TracingSpan {
  spanContext(): TracingSpanContext;
  setAttribute(name: string, value: string | number): unknown;
  setStatus(status: { code: number }): unknown;
  end(timeMs?: number): void;
}

/** The part of an OpenTelemetry `TracerProvider` that Coterie uses. */
export interface TracingProvider {
  getTracer(name: string): { startSpan(name: string, options?: any, context?: any): TracingSpan };
}

/** The part of the module `@opentelemetry/api` that Coterie uses. Every 1.x version has it. */
export interface TracingApi {
  readonly trace: TracingProvider & {
    getSpan(context: any): unknown;
    setSpan(context: any, span: any): unknown;
    setSpanContext(context: any, spanContext: any): unknown;
  };
  readonly context: { active(): unknown; with(context: any, fn: () => void): unknown };
  readonly ROOT_CONTEXT: unknown;
  readonly diag?: { error(message: string, ...args: unknown[]): void };
  /** Since version 1.1. */
  createTraceState?(text: string): unknown;
}
