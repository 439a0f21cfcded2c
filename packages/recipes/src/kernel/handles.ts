import { placeOf, systemClock, type AnyKv, type Closable } from '@coterie/kv';
import type { RecipeClock } from './system-clock.js';

// Applications create handles in each request, and drop them. Such handles must neither compete nor leak.

type States = Map<string, WeakRef<object>>;

const statesByStore = new WeakMap<object, States>();
const collected = new FinalizationRegistry<() => unknown>((end) => void end());

/**
 * The state that all handles with this id share in one store and namespace, for as long as something retains it. A
 * fenced view counts as a store of its own.
 */
export function sharedState<T extends object>(kv: AnyKv, id: readonly unknown[], make: () => T): T {
  const { store, namespace } = placeOf(kv);
  const states = statesByStore.get(store) ?? new Map<string, WeakRef<object>>();
  const key = JSON.stringify([namespace, ...id]);
  const existing = states.get(key)?.deref();
  if (existing !== undefined) return existing as T;
  const state = make();
  states.set(key, new WeakRef(state));
  statesByStore.set(store, states);
  collected.register(state, forgetter(states, key));
  return state;
}

/** A function of its own, because a closure in `sharedState` could retain the state. */
function forgetter(states: States, key: string): () => void {
  return () => {
    if (states.get(key)?.deref() === undefined) states.delete(key);
  };
}

const target = Symbol('target');
const holder = Symbol('holder');
const retained = Symbol('retained');

/** What the application holds in place of a handle. */
interface Front {
  readonly [target]: Record<PropertyKey, unknown>;
}

type Method = (...args: unknown[]) => unknown;

/** The prototype of the fronts, by the prototype of their handles. */
const frontPrototypes = new WeakMap<object, object>();

/**
 * A store retains its open handles, so they are never collected. This returns a front with the same methods, and closes
 * the handle once the front is collected. Pending calls and iterators retain the front.
 *
 * A handle on a simulated clock gets no front, because the garbage collector would decide the course of the simulation.
 *
 * @param options retained by the result, for a handle that refers to them weakly because they may retain the front
 */
export function closedWhenDropped<T extends Closable & { readonly name: string }>(
  handle: T,
  clock: RecipeClock,
  options?: object,
): T {
  if (clock !== systemClock) return Object.defineProperty(handle, retained, { value: options });
  const kind = Object.getPrototypeOf(handle) as object;
  if (!frontPrototypes.has(kind)) frontPrototypes.set(kind, frontPrototypeOf(kind));
  const front = Object.create(frontPrototypes.get(kind)!) as T;
  Object.assign(front, { name: handle.name });
  Object.defineProperty(front, target, { value: handle });
  Object.defineProperty(front, retained, { value: options });
  collected.register(front, closer(new WeakRef(handle)));
  return front;
}

/** The reference is weak, because a handle's options may retain its front. Both must go with their store. */
function closer(handle: WeakRef<Closable>): () => unknown {
  return () =>
    handle
      .deref()
      ?.close()
      .catch(() => undefined);
}

function frontPrototypeOf(kind: object): object {
  const prototype = {};
  for (const name of Reflect.ownKeys(kind)) {
    if (name === 'constructor' || name === 'name') continue;
    const method = Object.getOwnPropertyDescriptor(kind, name)!.value as Method | undefined;
    function get(this: Front): unknown {
      return this[target][name];
    }
    function value(this: Front, ...args: unknown[]): unknown {
      return retaining(this, method!.apply(this[target], args));
    }
    const access = method === undefined ? { get } : { value, writable: true };
    Object.defineProperty(prototype, name, { configurable: true, ...access });
  }
  return prototype;
}

/** Whatever can still settle a promise retains it, and so the front, even if the caller keeps only a callback. */
function retaining(front: Front, result: unknown): unknown {
  if (typeof result !== 'object' || result === null) return result;
  if (Symbol.asyncIterator in result) {
    const iterator = result as AsyncIterableIterator<unknown>;
    const next = iterator.next.bind(iterator);
    iterator.next = () => retaining(front, next()) as ReturnType<typeof next>;
  } else if ('then' in result) (result as { [holder]?: Front })[holder] = front;
  return result;
}
