import type { AnyKv } from '../api/kv.js';
import { traceContextOf, type TraceContext } from './trace-context.js';

/** The view's method that looks up a handed-over context. */
export const handoverSymbol: unique symbol = Symbol.for('coterie.handover');

let handingOver: TraceContext | undefined;

/**
 * Hands a trace context over to the process that acts on a key, without storing it. The members keep it in memory for a
 * while, and {@link handedOverTrace} finds it there.
 *
 * @param put must call `put` synchronously, with a key that is written only once
 */
export function handOverTrace<T>(context: TraceContext | undefined, put: () => T): T {
  handingOver = context;
  try {
    return put();
  } finally {
    handingOver = undefined;
  }
}

/** The context of the enclosing {@link handOverTrace}. */
export function currentHandover(): TraceContext | undefined {
  return handingOver;
}

/** The trace context that was handed over with a key. Best effort: it never rejects. */
export async function handedOverTrace(kv: AnyKv, key: string): Promise<TraceContext | undefined> {
  try {
    const view = kv as { [handoverSymbol]?: (key: string) => Promise<unknown> };
    return traceContextOf(await view[handoverSymbol]?.(key));
  } catch {
    return undefined;
  }
}
