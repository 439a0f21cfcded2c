import type { TraceEvent } from '../core/trace-event.js';

/**
 * Formats an event as one NDJSON line, for trace validation against the TLA+ specification. Write the lines of all
 * members to one file, in the order of the events.
 *
 * @returns the line, without a newline
 */
export function formatTraceEvent(event: TraceEvent): string {
  return JSON.stringify({ tag: 'trace', event });
}
