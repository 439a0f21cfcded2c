import { invalidWrite } from '@coterie/errors';
import type { AnyKv, Kv } from '@coterie/kv';
import type { FencedKv } from '../kernel/fenced-kv.js';

/** The context of a call, passed to a method after its arguments. */
export interface ServedCall<T extends AnyKv = Kv> {
  /** A fenced view of the store. Its writes are refused once this leadership has ended. */
  readonly kv: FencedKv<T>;
  /** The leadership's fencing token. */
  readonly token: number;
  /** Aborts when the caller stops waiting or the leadership is ending. */
  readonly signal: AbortSignal;
  /** The name of the calling peer. */
  readonly by: string;
}

/** The names of a service's callable methods. */
export type MethodName<M> = {
  [P in keyof M & string]: M[P] extends (...args: never[]) => unknown ? P : never;
}[keyof M & string];

/** @throws CoterieError ERR_INVALID_ARGUMENT */
export function checkMethods(methods: unknown): object {
  if (typeof methods === 'object' && methods !== null) return methods;
  throw invalidWrite('methods', 'must be an object with methods, or a function that returns one');
}

/**
 * A bound method of the object or its class. Inherited methods, including those of `Object`, cannot be called remotely.
 */
export function methodOf(
  methods: object,
  name: string,
): ((args: unknown, call: ServedCall<AnyKv>) => unknown) | undefined {
  if (name === 'constructor') return undefined;
  const type = Object.getPrototypeOf(methods) as object | null;
  const own = Object.getOwnPropertyDescriptor(methods, name);
  // The end of the prototype chain is `Object.prototype`, in any realm.
  const common = type === null || Object.getPrototypeOf(type) === null;
  const value: unknown = (own ?? (common ? undefined : Object.getOwnPropertyDescriptor(type, name)))?.value;
  return typeof value === 'function'
    ? (args, call) => Reflect.apply(value, methods, [args, call]) as unknown
    : undefined;
}
