import { keyAlone, type KeyRange } from '@coterie/kv/commands';
import { keyOf, type KeyInterval } from '../wire/messages.js';

/** No `range_end` selects one key, and a zero byte selects all keys from `key` on. */
export function rangeOf({ key, range_end }: KeyInterval): KeyRange {
  const [start, end] = [keyOf(key), keyOf(range_end)];
  if (end === '') return keyAlone(start);
  if (end !== '\0') return { start, end: end < start ? start : end };
  // No key is empty, so this is the whole key space, which a role on the empty prefix covers.
  return { start: start === '\0' ? '' : start };
}
