import type { BinaryKey } from '@coterie/kv/commands';

/** Keys in the order in which they were added. Most leases have one key, and a Set would double their memory. */
export type KeySet = BinaryKey | Set<BinaryKey> | undefined;

export function hasKey(set: KeySet, key: BinaryKey): boolean {
  return typeof set === 'object' ? set.has(key) : set === key;
}

/** May change `set` in place. */
export function withKey(set: KeySet, key: BinaryKey): KeySet {
  if (set === undefined) return key;
  return typeof set === 'string' ? new Set([set, key]) : set.add(key);
}

/** May change `set` in place. */
export function withoutKey(set: KeySet, key: BinaryKey): KeySet {
  if (typeof set === 'object') set.delete(key);
  return set === key ? undefined : set;
}
