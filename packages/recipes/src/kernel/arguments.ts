import { invalidWrite } from '@coterie/errors';
import { type AnyKv, type CallOptions, type EndlessOptions, isPlainObject, isSignal, kindOf } from '@coterie/kv';

/**
 * Checks that an options object has only known names. A misspelt or misplaced option would be ignored silently.
 *
 * @throws CoterieError ERR_INVALID_ARGUMENT
 */
export function optionsOf<T extends object>(opts: T | undefined, names: readonly (keyof T & string)[]): Partial<T> {
  if (opts === undefined) return {};
  if (!isPlainObject(opts)) throw invalidWrite('options', `must be a plain object, not ${kindOf(opts)}`);
  const known: readonly string[] = names;
  for (const name in opts)
    if (!known.includes(name) && (opts as Readonly<Record<string, unknown>>)[name] !== undefined)
      throw invalidWrite(`options.${name}`, `is not an option; the options are ${known.join(', ')}`);
  return opts;
}

/**
 * Checks `signal` and `timeoutMs`, and allows the call's `own` options.
 *
 * @throws CoterieError ERR_INVALID_ARGUMENT
 */
export function callOptions<T extends CallOptions>(
  opts: T | undefined,
  own: readonly (keyof T & string)[] = [],
): Partial<T> {
  const checked = optionsOf(opts, ['signal', 'timeoutMs', ...own]);
  const { timeoutMs } = checked;
  checkSignal(checked);
  if (timeoutMs !== undefined) checkDuration(timeoutMs, 'timeoutMs');
  return checked;
}

/**
 * Like `callOptions`, for a call that runs until it is canceled and has no `timeoutMs`.
 *
 * @throws CoterieError ERR_INVALID_ARGUMENT
 */
export function endlessOptions<T extends EndlessOptions>(
  opts: T | undefined,
  own: readonly (keyof T & string)[] = [],
): Partial<T> {
  const checked = optionsOf(opts, ['signal', ...own]);
  checkSignal(checked);
  return checked;
}

function checkSignal({ signal }: EndlessOptions): void {
  if (signal !== undefined && !isSignal(signal))
    throw invalidWrite('signal', `must be an AbortSignal, not ${kindOf(signal)}`);
}

/** Whether a value is a time in ms, including `Infinity`. */
export function isDuration(value: unknown): value is number {
  return typeof value === 'number' && value >= 0;
}

/** @throws CoterieError ERR_INVALID_ARGUMENT */
export function checkDuration(value: unknown, argument: string): void {
  if (!isDuration(value)) throw invalidWrite(argument, 'must be a non-negative number');
}

/** @throws CoterieError ERR_INVALID_ARGUMENT */
export function checkFunction(value: unknown, argument = 'fn'): void {
  if (typeof value !== 'function') throw invalidWrite(argument, `must be a function, not ${kindOf(value)}`);
}

/**
 * Checks an optional boolean.
 * @throws CoterieError ERR_INVALID_ARGUMENT
 */
export function checkFlag(value: unknown, argument: string): void {
  if (value !== undefined && typeof value !== 'boolean')
    throw invalidWrite(argument, `must be true or false, not ${kindOf(value)}`);
}

/**
 * Checks that an object has these methods.
 * @throws CoterieError ERR_INVALID_ARGUMENT
 */
export function checkObject(value: unknown, argument: string, methods: readonly string[]): void {
  const parts = (value ?? {}) as Readonly<Record<string, unknown>>;
  if (methods.some((name) => typeof parts[name] !== 'function'))
    throw invalidWrite(argument, `must have the methods ${methods.join(', ')}`);
}

/** @throws CoterieError ERR_INVALID_ARGUMENT */
export function checkKv(kv: unknown): asserts kv is AnyKv {
  const { txn, withEncoding, then } = (kv ?? {}) as Partial<AnyKv & PromiseLike<unknown>>;
  if (typeof txn === 'function' && typeof withEncoding === 'function') return;
  const given = typeof then === 'function' ? 'a promise: await it first' : kindOf(kv);
  throw invalidWrite('kv', `must be a Kv: a peer, a store or a view of one, not ${given}`);
}

/**
 * Checks a name or an id.
 * @throws CoterieError ERR_INVALID_ARGUMENT
 */
export function checkText(value: unknown, argument: string, lengthMax: number): asserts value is string {
  if (typeof value !== 'string' || value === '' || value.length > lengthMax)
    throw invalidWrite(argument, `must be a string of 1 to ${lengthMax} characters`);
  if (/\p{Surrogate}/u.test(value)) throw invalidWrite(argument, 'is ill-formed text: it has a lone surrogate');
}
