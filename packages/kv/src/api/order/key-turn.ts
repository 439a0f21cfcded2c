import type { AnyKv } from '../kv.js';
import type { CallOptions } from '../options/call-options.js';

/** Names the method of {@link TakesTurns}. Registered, so that views from another copy of this package work too. */
export const turnSymbol: unique symbol = Symbol.for('coterie.steps-in-turn');

/** A recipe's call that takes several steps before it writes a key. */
export interface KeyTurn {
  readonly key: string;
  /** Lets consecutive batched calls run together. Their steps must then keep the order themselves. */
  readonly batched?: boolean;
  /** Limits the wait for the turn. */
  readonly limits: CallOptions;
}

/** A view that has a call order, or wraps one that does. */
export interface TakesTurns {
  [turnSymbol]?<T>(turn: KeyTurn, steps: (view: AnyKv) => Promise<T>): Promise<T>;
}

/**
 * Runs steps after the handle's earlier writes of a key, and before its later ones. An application's own `Kv` has no
 * call order, so there they start at once.
 *
 * @param steps must use only the view that they get. A write through any other could wait for their own end
 */
export function inKeyTurn<V extends AnyKv, T>(kv: V, turn: KeyTurn, steps: (view: V) => Promise<T>): Promise<T> {
  return (kv as TakesTurns)[turnSymbol]?.(turn, (view) => steps(view as V)) ?? steps(kv);
}
