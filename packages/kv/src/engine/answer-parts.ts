import type { RawEntry } from '../command/operation.js';

/** One message carries about so much: packing and reading more of them at once would hold up both event loops. */
const partBytes = 256 << 10;
/** What an entry takes besides its key and value, about. */
const entryBytes = 64;

/** An answer with entries, as of a range. */
interface WithEntries {
  readonly entries: readonly RawEntry[];
}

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

/** The answer as it was, of its last part and what came before that. */
export function ofParts(first: readonly (readonly unknown[])[], last: unknown): unknown {
  return { ...(last as object), entries: [...first, (last as WithEntries).entries].flat() };
}

export function hasEntries(answer: unknown): answer is WithEntries {
  return typeof answer === 'object' && answer !== null && Array.isArray((answer as Partial<WithEntries>).entries);
}
