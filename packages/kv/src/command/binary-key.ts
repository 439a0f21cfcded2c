/**
 * The internal form of a key: one character per byte (its UTF-8 bytes read as latin1).
 *
 * JavaScript compares strings by UTF-16 unit, which differs from byte order for astral characters. With one byte per
 * character, `<` is byte order, and the string is a cheap Map key.
 */
export type BinaryKey = string;

/** The keys from `start` (inclusive) to `end` (exclusive). Without `end`, there is no upper bound. */
export interface KeyRange {
  readonly start: BinaryKey;
  readonly end?: BinaryKey;
}

/** Why a key was deleted: by a write, or with its lease. */
export type DeleteReason = 'deleted' | 'expired' | 'revoked';
