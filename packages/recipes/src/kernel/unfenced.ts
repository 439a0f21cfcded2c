import { placeOf, systemClock, type AnyKv, type Place } from '@coterie/kv';
import type { RecipeClock } from './system-clock.js';

const bases = new WeakMap<object, AnyKv>();

/** Records the view that a fenced one wraps. */
export function fencedOver(fenced: AnyKv, base: AnyKv): void {
  bases.set(fenced, base);
}

/**
 * The view beneath all fences. It is for work that must also be done after a lock is lost, such as removing its
 * entries.
 */
export function unfenced(kv: AnyKv): AnyKv {
  let base = kv;
  for (let next = bases.get(base); next !== undefined; next = bases.get(base)) base = next;
  return base;
}

/** The default clock of the recipes on a view. */
export const clockOf = (kv: AnyKv): RecipeClock => placeIn(kv).clock ?? systemClock;

/** The place of a view, fenced or not. */
export function placeIn(kv: AnyKv): Place {
  return placeOf(unfenced(kv));
}

/** A store's map under a global name, because hot reload may load this package again. */
export function reloadSafeMap<K, V>(name: string, store: object): Map<K, V> {
  const global = globalThis as Record<symbol, WeakMap<object, Map<K, V>> | undefined>;
  const byStore = (global[Symbol.for(name)] ??= new WeakMap());
  if (!byStore.has(store)) byStore.set(store, new Map());
  return byStore.get(store)!;
}
