import { replicatedLimits } from '../limits.js';
import type { KeyRange } from './binary-key.js';
import { type ByteReader, corrupt } from './byte-reader.js';
import type { ByteWriter } from './byte-writer.js';
import { keyAlone, onlyKey } from './key-range.js';

/** Part of the log format, so existing values must never change. */
const rangeForm = { key: 0, bounded: 1, open: 2 } as const;

export function writeRange(out: ByteWriter, range: KeyRange): void {
  const key = onlyKey(range);
  if (key !== undefined) {
    out.u8(rangeForm.key);
    out.text(key);
    return;
  }
  out.u8(range.end === undefined ? rangeForm.open : rangeForm.bounded);
  out.text(range.start);
  if (range.end !== undefined) out.text(range.end);
}

/** @throws CoterieError ERR_CORRUPT */
export function readRange(from: ByteReader): KeyRange {
  switch (from.u8()) {
    case rangeForm.key:
      return keyAlone(readKey(from));
    case rangeForm.bounded: {
      const range = { start: readBound(from), end: readBound(from) };
      if (onlyKey(range) !== undefined) throw corrupt('a key in the form of a range');
      return range;
    }
    case rangeForm.open:
      return { start: readBound(from) };
    default:
      throw corrupt('unknown form of a range');
  }
}

/**
 * A bound may be one byte longer than a key, as the successor of the longest key is. An empty bound sorts before every
 * key.
 */
export function readBound(from: ByteReader): string {
  return from.text(replicatedLimits.keyBytes + 1);
}

export function readKey(from: ByteReader): string {
  const key = from.text(replicatedLimits.keyBytes);
  if (key.length === 0) throw corrupt('an empty key');
  return key;
}
