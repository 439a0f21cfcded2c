import { types } from 'node:util';

/** Starts a string that holds binary data in base64. A user's string that starts with it gets a second one. */
const mark = '\0';

const withoutToJson = (value: unknown): unknown =>
  Buffer.isBuffer(value) ? new Uint8Array(value.buffer, value.byteOffset, value.length) : value;

function replace(_key: string, value: unknown): unknown {
  if (typeof value === 'string') return value.startsWith(mark) ? mark + value : value;
  if (typeof value !== 'object' || value === null) return value;
  if (types.isAnyArrayBuffer(value)) return mark + Buffer.from(value).toString('base64');
  if (ArrayBuffer.isView(value))
    return mark + Buffer.from(value.buffer, value.byteOffset, value.byteLength).toString('base64');
  // Otherwise `toJSON` would first turn each Buffer into an array of numbers.
  if (!Object.values(value).some((child) => Buffer.isBuffer(child))) return value;
  if (Array.isArray(value)) return value.map(withoutToJson);
  return Object.fromEntries(Object.entries(value).map(([key, child]) => [key, withoutToJson(child)]));
}

function revive(_key: string, value: unknown): unknown {
  if (typeof value !== 'string' || !value.startsWith(mark)) return value;
  return value[1] === mark ? value.slice(1) : Buffer.from(value.slice(1), 'base64');
}

/** One line of JSON with binary data. As with Socket.IO's default parser, all binary types arrive as Buffers. */
export const toText = (value: object): string => JSON.stringify(value, replace);

/** The inverse of {@link toText}. */
export const fromText = (text: string): unknown => JSON.parse(text, text.includes('\\u0000') ? revive : undefined);
