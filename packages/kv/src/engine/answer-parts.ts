import { isUint8Array } from 'node:util/types';
import type { RawEntry } from '../command/operation.js';

/** The approximate size of one message. Packing and unpacking a larger one would block both event loops. */
const partBytes = 256 << 10;
/** The approximate size of an entry without its key and value. */
const entryBytes = 64;

/** An answer with entries, such as that of a range read. */
interface WithEntries {
  readonly entries: readonly RawEntry[];
}

/** Entries as they cross a port: as objects, or packed if the caller asked for that. */
export type SentEntries = readonly unknown[] | Uint8Array;

/** Splits entries into the parts that cross a port as one message each. */
export function inParts(entries: readonly RawEntry[]): (readonly RawEntry[])[] {
  const parts: (readonly RawEntry[])[] = [];
  let from = 0;
  let bytes = 0;
  entries.forEach(({ key, value }, at) => {
    const own = entryBytes + key.length + value.length;
    if (bytes > 0 && bytes + own > partBytes) {
      parts.push(entries.slice(from, at));
      from = at;
      bytes = 0;
    }
    bytes += own;
  });
  return [...parts, entries.slice(from)];
}

/** Restores an answer from its earlier parts and its last message. */
export function ofParts(first: readonly SentEntries[], last: unknown): unknown {
  const entries = (last as { readonly entries?: SentEntries } | null | undefined)?.entries;
  if (first.length === 0 && !isUint8Array(entries)) return last;
  const parts = [...first, entries!].map((part) => (isUint8Array(part) ? unpackEntries(part) : part));
  return { ...(last as object), entries: parts.length === 1 ? parts[0] : parts.flat() };
}

/** A packed entry: the lengths of key and value as uint32, four numbers as float64, the key and the value. */
const headBytes = 40;

/** Entries as one byte string. Serializing them as objects takes several times as long. */
export function packEntries(entries: readonly RawEntry[]): Uint8Array {
  const size = entries.reduce((sum, { key, value }) => sum + headBytes + key.length + value.length, 0);
  const bytes = Buffer.allocUnsafe(size);
  const view = new DataView(bytes.buffer, bytes.byteOffset, size);
  let at = 0;
  for (const { key, value, createRevision, modRevision, version, lease } of entries) {
    view.setUint32(at, key.length, true);
    view.setUint32(at + 4, value.length, true);
    view.setFloat64(at + 8, createRevision, true);
    view.setFloat64(at + 16, modRevision, true);
    view.setFloat64(at + 24, version, true);
    view.setFloat64(at + 32, lease, true);
    at += headBytes;
    for (let i = 0; i < key.length; i++) bytes[at++] = key.charCodeAt(i);
    bytes.set(value, at);
    at += value.length;
  }
  return bytes;
}

/** The values are views of `packed`. @throws RangeError if it is cut short */
function unpackEntries({ buffer, byteOffset, length }: Uint8Array): RawEntry[] {
  const [bytes, view] = [Buffer.from(buffer, byteOffset, length), new DataView(buffer, byteOffset, length)];
  const entries: RawEntry[] = [];
  for (let at = 0, end; at < length; at = end) {
    const valueAt = at + headBytes + view.getUint32(at, true);
    end = valueAt + view.getUint32(at + 4, true);
    if (end > length) throw new RangeError('a packed entry is cut short');
    entries.push({
      key: bytes.toString('latin1', at + headBytes, valueAt),
      value: new Uint8Array(buffer, byteOffset + valueAt, end - valueAt),
      createRevision: view.getFloat64(at + 8, true),
      modRevision: view.getFloat64(at + 16, true),
      version: view.getFloat64(at + 24, true),
      lease: view.getFloat64(at + 32, true),
    });
  }
  return entries;
}

export function hasEntries(answer: unknown): answer is WithEntries {
  return typeof answer === 'object' && answer !== null && Array.isArray((answer as Partial<WithEntries>).entries);
}
