/** Limits both the depth of causes and the errors of an `AggregateError`. */
const causesMax = 3;
/** The length of one value's text, without its code and causes, so that a long message does not displace them. */
const ownLengthMax = 4_000;
/** The length of a code, and of a cause that is a primitive, such as the body of a response. */
const detailLengthMax = 200;
const totalLengthMax = 16_000;
/** What is kept of an object that has no message. */
const plainFields = ['name', 'code', 'status', 'statusCode', 'error', 'reason', 'message'];
/** The most values that are read from such an object. The limit also ends a cycle. */
const valuesMax = 200;
const unreadable = 'the handler threw a value that cannot be read';

type Fields = Readonly<Record<string, unknown>>;

const isObject = (value: unknown): value is Fields => typeof value === 'object' && value !== null;

/**
 * The text for any value that the application's code throws, with its code and its causes, in at most 16,000
 * characters. It never throws, as `String` does for an object without a prototype.
 *
 * An error's other properties are left out, unless its own `toString` shows them. Those of HTTP clients, for example,
 * contain credentials.
 *
 * @param depth how many levels of causes to include
 */
export function describeThrown(thrown: unknown, depth: number = causesMax): string {
  try {
    if (!isObject(thrown)) return truncate(String(thrown), ownLengthMax);
    const { message, code, cause, errors } = thrown;
    if (typeof message !== 'string') return truncate(describeData(thrown), ownLengthMax);
    const suffix = typeof code === 'string' ? ` (${truncate(code, detailLengthMax)})` : '';
    const own = truncate(describeError(thrown, message), ownLengthMax) + suffix;
    if (depth === 0) return own;
    const causes = [cause, ...(Array.isArray(errors) ? (errors.slice(0, causesMax) as unknown[]) : [])];
    const texts = causes.flatMap((each) => describeCause(each, depth - 1) ?? []);
    return truncate([own, ...texts].join('; caused by '), totalLengthMax);
  } catch {
    return unreadable;
  }
}

/** Never splits a surrogate pair, because half of one has no UTF-8 encoding. */
function truncate(text: string, lengthMax: number): string {
  const splitsPair = (text.codePointAt(lengthMax - 1) ?? 0) > 0xffff;
  return text.slice(0, splitsPair ? lengthMax - 1 : lengthMax);
}

function describeError(error: Fields, message: string): string {
  const { name, code } = error;
  const standard = `${typeof name === 'string' ? name : 'Error'}: ${message}`;
  const text = ownTextOf(error);
  // The `toString` of Node's errors only adds the code, which follows anyway. Another realm's adds nothing.
  const addsOnlyCode = typeof code === 'string' && text?.replace(` [${code}]`, '') === standard;
  // That of a ZodError is only its message.
  if (text === undefined || text === name || text === message || addsOnlyCode) return standard;
  return text.includes(message) ? text : `${truncate(text, ownLengthMax / 4)}: ${message}`;
}

/** A cause is often the input that failed. So one without a message is never asked for its own text. */
function describeCause(cause: unknown, depth: number): string | undefined {
  try {
    if (cause === undefined || typeof cause === 'function') return undefined;
    if (!isObject(cause)) return truncate(describeThrown(cause), detailLengthMax);
    if (typeof cause['message'] === 'string') return describeThrown(cause, depth);
    const list = primitivesOf(cause);
    const data = plainDataOf(list ?? cause);
    return list !== undefined || hasFields(data) ? truncate(JSON.stringify(data), ownLengthMax) : undefined;
  } catch {
    return unreadable;
  }
}

/** The items of a list that has only primitives, such as a validator's messages. Each is cut like a single cause. */
function primitivesOf(cause: object): unknown[] | undefined {
  const items: unknown[] = Array.isArray(cause) ? cause.slice(0, valuesMax) : [];
  if (items.length === 0 || items.some(isObject)) return undefined;
  return items.map((item) => (typeof item === 'string' ? truncate(item, detailLengthMax) : item));
}

function describeData(thrown: Fields): string {
  if (isOpaque(thrown)) return Object.prototype.toString.call(thrown);
  // A `toJSON` may return nothing.
  return ownTextOf(thrown) ?? (JSON.stringify(plainDataOf(thrown)) || 'undefined');
}

/** An object's own `toString` is preferred, because its author chose what to show. */
function ownTextOf(value: { toString?: () => unknown }): string | undefined {
  try {
    const isInherited = Array.isArray(value) || value.toString === Error.prototype.toString;
    const text = isInherited ? undefined : value.toString?.();
    return typeof text === 'string' && text !== '' && !text.startsWith('[object ') ? text : undefined;
  } catch {
    return undefined;
  }
}

/** A URL would print its password, and binary data all its bytes. */
const isOpaque = (value: unknown): boolean => value instanceof URL || ArrayBuffer.isView(value);

const hasFields = (data: unknown): boolean =>
  Array.isArray(data) ? data.some(hasFields) : isObject(data) && Object.keys(data).length > 0;

/** A copy of bounded size that has only the `plainFields`, and that `JSON.stringify` accepts. */
function plainDataOf(given: unknown, budget = { values: valuesMax }): unknown {
  if (given === undefined || budget.values-- <= 0 || isOpaque(given)) return undefined;
  const hasJson = isObject(given) && typeof given['toJSON'] === 'function';
  const value = hasJson ? (given as { toJSON(): unknown }).toJSON() : given;
  if (typeof value === 'string' || typeof value === 'bigint') return truncate(String(value), ownLengthMax);
  if (typeof value === 'function') return undefined;
  if (!isObject(value)) return value;
  if (Array.isArray(value)) return value.slice(0, budget.values).map((each) => plainDataOf(each, budget));
  const fields = plainFields.map((field) => [field, plainDataOf(value[field], budget)] as const);
  return Object.fromEntries(fields.filter(([, each]) => each !== undefined));
}
