import { featureLevels, firstFeatureLevel } from '../features.js';
import type { KvEngine } from './engine.js';

/**
 * Whether an engine applies puts with `keepValue`, or undefined while it does not know its feature level. It then
 * queues such a write in call order, and either sends it or refuses it with ERR_FEATURE_LEVEL.
 */
export type KeepsValues = () => boolean | undefined;

/** The symbol of an engine's {@link KeepsValues}. Registered, so that another copy of this package finds it too. */
export const keepsValuesSymbol: unique symbol = Symbol.for('coterie.keeps-values');

/** An application's own engine has no such function. It would ignore `keepValue`, and so destroy the value. */
export function keepsValuesOf(engine: KvEngine): KeepsValues {
  return (engine as { readonly [keepsValuesSymbol]?: KeepsValues })[keepsValuesSymbol] ?? (() => false);
}

/**
 * The answer of {@link KeepsValues} on a member at this feature level. The first level proves nothing, because a new
 * cluster is about to leave it.
 *
 * @param isCurrent false while the member starts or catches up, and the cluster may be at a higher level
 */
export function keepsValuesAt(level: number, isCurrent: boolean): boolean | undefined {
  if (level >= featureLevels.keptValues) return true;
  return isCurrent && level > firstFeatureLevel ? false : undefined;
}
