import type { OrderedKey } from '../ordered/ordered-store.js';
import type { BinaryKey } from '@coterie/kv/commands';

/**
 * Users' keys and the store's own records are told apart by their first character, so that neither can reach the other.
 */
const userPrefix = 'k';
const ownPrefix = 'm';

/** Sorts after every user key. */
const userKeysEnd: OrderedKey = String.fromCharCode(userPrefix.charCodeAt(0) + 1);

/** The key of the checkpoint record. */
export const checkpointKey: OrderedKey = `${ownPrefix}checkpoint`;

/** The key of the record of a checkpoint with several batches, from its first batch to its last. */
export const unfinishedKey: OrderedKey = `${ownPrefix}unfinished`;

/** The range of the blocks of lease pages. */
export const blockKeys = { start: `${ownPrefix}lease/`, end: `${ownPrefix}lease0` } as const;

export function blockKey(id: number): OrderedKey {
  return blockKeys.start + id.toString(16).padStart(8, '0');
}

export function storedKey(key: BinaryKey): OrderedKey {
  return userPrefix + key;
}

export function userKey(stored: OrderedKey): BinaryKey {
  return stored.slice(userPrefix.length);
}

/** Where a range of user keys ends in the ordered store. */
export function storedEnd(end: BinaryKey | undefined): OrderedKey {
  return end === undefined ? userKeysEnd : storedKey(end);
}
