/** The position in a trace, as the two headers of W3C Trace Context. */
export interface TraceContext {
  readonly traceparent: string;
  readonly tracestate?: string;
}

/** The trace contexts that travel beside a write. They are never part of its command. */
export interface WriteTrace {
  /** The parent of the leader's span. */
  readonly write?: TraceContext;
  /** Announced to all members under the key of a put, for the process that acts on that key. */
  readonly handover?: TraceContext;
}

const traceparentPattern = /^00-(?!0{32})[0-9a-f]{32}-(?!0{16})[0-9a-f]{16}-[0-9a-f]{2}$/;
/** W3C Trace Context §3.3.1.5 asks for at least 512 characters to be propagated. */
const tracestatePattern = /^[\x20-\x7e]{1,512}$/;

/**
 * Copies a trace context from a subscriber or another process. An invalid `tracestate` is left out.
 *
 * @returns undefined without a valid `traceparent`, because a bad trace must not fail a call
 */
export function traceContextOf(value: unknown): TraceContext | undefined {
  const { traceparent, tracestate } = (value ?? {}) as Partial<Record<keyof TraceContext, unknown>>;
  if (typeof traceparent !== 'string' || !traceparentPattern.test(traceparent)) return undefined;
  const hasState = typeof tracestate === 'string' && tracestatePattern.test(tracestate);
  return hasState ? { traceparent, tracestate } : { traceparent };
}

/** Whether the caller records this trace. */
export function isSampled({ traceparent }: TraceContext): boolean {
  return (Number.parseInt(traceparent.slice(-2), 16) & 1) === 1;
}
