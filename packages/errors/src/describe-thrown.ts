/** Limits both the depth of causes and the errors of an `AggregateError`. */
const causesMax = 3;
/** What is kept of a thrown object that has no message. */
const plainFields = ['name', 'code', 'status', 'statusCode', 'error', 'reason', 'message'];

/**
 * The text for any value that the application's code throws, with its code and its causes. It never throws, as
 * `String` does for an object without a prototype.
 *
 * An error's other properties are left out. Those of HTTP clients, for example, contain credentials.
 *
 * @param depth how many levels of causes to include
 */
export function describeThrown(thrown: unknown, depth: number = causesMax): string {
  try {
    if (typeof thrown !== 'object' || thrown === null) return String(thrown);
    const { name = 'Error', message, code, cause, errors } = thrown as Partial<AggregateError & { code: unknown }>;
    if (typeof message !== 'string') return describeData(thrown);
    const own = `${name}: ${message}${typeof code === 'string' ? ` (${code})` : ''}`;
    if (depth === 0) return own;
    const causes = [cause, ...(Array.isArray(errors) ? (errors.slice(0, causesMax) as unknown[]) : [])];
    const texts = causes.filter((each) => each !== undefined).map((each) => describeThrown(each, depth - 1));
    return [own, ...texts].join('; caused by ');
  } catch {
    return 'the handler threw a value that cannot be read';
  }
}

/** An object's own `toString` is preferred, because its author chose what to show. */
function describeData(thrown: { toString?: () => string }): string {
  const isInherited = Array.isArray(thrown) || thrown.toString === Error.prototype.toString;
  const text = isInherited ? undefined : thrown.toString?.();
  if (typeof text === 'string' && !text.startsWith('[object ')) return text;
  // A `toJSON` may return nothing.
  return JSON.stringify(thrown, plainFields) || 'undefined';
}
