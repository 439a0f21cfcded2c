import type { AnyKv, Logger } from '@coterie/kv';
import { warn } from './report.js';
import { placeIn } from './unfenced.js';

/** How to recognize and report handles that an application creates in each request. */
export interface HandleRule {
  /** So many at one time cause the warning. */
  readonly count: number;
  readonly message: string;
  readonly remedy: string;
}

/** Far more than the modules of a program keep, and than its requests usually have open before they close them. */
const openHandlesMax = 1_000;
/** The most warnings per store, because names may be computed. */
const warningsMax = 100;

const byStore = new WeakMap<object, { readonly counts: Map<string, number>; readonly warned: Set<string> }>();

/**
 * Counts a handle among those with the same store, namespace, message and key. Each message is logged once.
 *
 * @returns the function that ends the count
 */
export function countHandle(kv: AnyKv, logger: Logger | undefined, rule: HandleRule, key = ''): () => void {
  const { message, remedy } = rule;
  const { store, namespace } = placeIn(kv);
  if (!byStore.has(store)) byStore.set(store, { counts: new Map(), warned: new Set() });
  const { counts, warned } = byStore.get(store)!;
  const id = JSON.stringify([namespace, message, key]);
  const count = (counts.get(id) ?? 0) + 1;
  counts.set(id, count);
  if (count >= rule.count && !warned.has(message) && warned.size < warningsMax) {
    warned.add(message);
    warn(logger, { remedy }, message);
  }
  return () => {
    const left = counts.get(id)! - 1;
    if (left === 0) counts.delete(id);
    else counts.set(id, left);
  };
}

/** For handles that their store retains until they are closed. */
export function unclosedHandles(factory: string, name: string): HandleRule {
  return {
    count: openHandlesMax,
    message: `${openHandlesMax} handles from ${factory}() are open for '${name}', and each holds memory`,
    remedy: 'Create one handle per name and reuse it, or close each after its use',
  };
}
