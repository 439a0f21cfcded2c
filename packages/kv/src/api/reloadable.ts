import { placeOf, type Place } from './place.js';
import type { AnyKv } from './kv.js';

// Registered, because hot reload may load another copy of this package.
const reloadable = Symbol.for('coterie.reloadable');

/** Marks a store that outlives the modules that use it, as a shared peer does under hot reload. */
export function markReloadable(kv: AnyKv): void {
  Object.defineProperty(placeOf(kv).store, reloadable, { value: true });
}

/** Whether a repeated registration in this place comes from a reloaded module, and replaces the earlier one. */
export function isReloadable({ store }: Place): boolean {
  return reloadable in store;
}
