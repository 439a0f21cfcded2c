import { type AnyKv, type Place, placeOf } from '@coterie/kv';
import { systemClock, type RecipeClock } from './system-clock.js';

const bases = new WeakMap<object, AnyKv>();

/** Remembers which view a fenced one stands on. */
export function fencedOver(fenced: AnyKv, base: AnyKv): void {
  bases.set(fenced, base);
}

/**
 * The view that a fenced one stands on, however often it is fenced. What has to be done after a lock is lost, too, like
 * taking its entries away, is done there.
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
