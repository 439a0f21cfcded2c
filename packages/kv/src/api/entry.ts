/** A key with its value and revision metadata. */
export interface Entry<K = string, V = string> {
  readonly key: K;
  readonly value: V;
  /** The revision at which the key was most recently created. */
  readonly createRevision: number;
  /** The revision of the key's last change. `ifRevision` is compared with it. */
  readonly modRevision: number;
  /** 1 at creation, incremented by every put. */
  readonly version: number;
  /** The id of the key's lease, if it has one. */
  readonly lease?: number;
}

/** An entry read with `keysOnly`. */
export type KeyEntry<K = string> = Omit<Entry<K, never>, 'value'>;

/** The result of a range read. */
export interface RangeResult<E> {
  /** The store revision that was read. */
  readonly revision: number;
  /** In ascending key order, or descending with `reverse`. */
  readonly entries: readonly E[];
  /** True if `limit` or the response size limit truncated the result. Continue after the last key. */
  readonly more: boolean;
  /** The number of keys in the range. Set with `countOnly`. */
  readonly count?: number;
}

/** The result of a successful put. */
export type PutDone<K, V> = { readonly ok: true; readonly revision: number; readonly prev?: Entry<K, V> };
/**
 * The result of a put or delete whose `ifRevision` did not match. Nothing changed. `current` is absent if the key does
 * not exist.
 */
export type Refused<K, V> = { readonly ok: false; readonly revision: number; readonly current?: Entry<K, V> };
/** The result of a successful delete, even if no key matched. */
export type DeleteDone<K, V> = {
  readonly ok: true;
  readonly revision: number;
  readonly deleted: number;
  readonly prev?: readonly Entry<K, V>[];
};
/**
 * The result of `add`. With `ok: false`, the sum would have exceeded its bounds or the safe integer range, and `value`
 * is the unchanged number. If the call had `ttlMs` and the key expires, `remainingMs` is its time left after the add.
 */
export type AddResult =
  | { readonly ok: true; readonly revision: number; readonly value: number; readonly remainingMs?: number }
  | { readonly ok: false; readonly revision: number; readonly value: number };
