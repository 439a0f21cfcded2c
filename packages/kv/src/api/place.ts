import type { AnyKv } from './kv.js';
import type { Logger } from './logger.js';
import type { KvLifecycle } from './runtime/lifecycle.js';
import type { KvClock, KvScheduler } from './runtime/system-time.js';

/** The symbol under which a view keeps its place. Views of another copy of this package are views, too. */
export const placeSymbol: unique symbol = Symbol.for('coterie.place');

/** Where a view reads and writes. */
export interface Place {
  /** The same object for all views of one store. */
  readonly store: object;
  /** What stands before the keys of the view. */
  readonly namespace: string;
  /** The name of the peer, where the store is one. */
  readonly member?: string | undefined;
  /** Whether other processes can have the same `member`, as the replicas of a client do. */
  readonly sharedName?: boolean | undefined;
  /** The default clock of the recipes on the store, unless that is the system clock. */
  readonly clock?: KvClock | undefined;
  /** Yields to the store's event loop, which may be a simulated one. */
  readonly scheduler?: KvScheduler | undefined;
  /** Aborts when the store begins to close, before any of its hooks. */
  readonly closing?: AbortSignal | undefined;
  readonly lifecycle?: Pick<KvLifecycle, 'enlist' | 'ending' | 'position' | 'timeoutMs'> | undefined;
  /** The default logger of the recipes on the store. */
  readonly logger?: Logger | undefined;
  /** Counts the writes, lease renewals included, that the store has answered through any of its views. */
  readonly answeredWrites?: (() => number) | undefined;
}

/** Something that knows its place: every view of this package does. */
export interface Placed {
  readonly [placeSymbol]: Place;
}

/**
 * Where a view reads and writes: what is shared within a process (a session, what somebody holds) is shared by views of
 * one place. A `Kv` that does not tell is a store of its own.
 */
export function placeOf(kv: AnyKv): Place {
  return (kv as Partial<Placed>)[placeSymbol] ?? { store: kv, namespace: '' };
}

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
