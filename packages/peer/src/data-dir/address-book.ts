import { flag, listOf, optional, shape, text } from '../options/shapes.js';

/** A member's entry in an {@link AddressBook}. */
export interface BookEntry {
  readonly id: number;
  readonly name: string;
  readonly url: string;
  readonly incarnation: string;
  readonly link: number;
  readonly voter: boolean;
}

/**
 * The members of one committed configuration, and their addresses. It is stored outside the log and the store, so that
 * a member that lags or rebuilds can reach a leader that its own state does not list. It decides only which
 * connections exist, never who votes.
 */
export interface AddressBook {
  /** Rises with every change. 0 until the founders' static list no longer describes the cluster. */
  readonly version: number;
  readonly members: readonly BookEntry[];
  /** The founders that were removed. Static lists still name them, but they are not dialed. */
  readonly retired: readonly string[];
  /** The founders that the cluster has dropped. They are not dialed either, but may rejoin. */
  readonly dropped?: readonly string[];
}

const id = Number.isSafeInteger;
const entry = shape({ id, name: text, url: text, incarnation: text, link: id, voter: flag });

/** Checks a book that was received from another peer. */
export const isAddressBook = shape({
  version: Number.isSafeInteger,
  members: listOf(entry),
  retired: listOf(text),
  dropped: optional(listOf(text)),
});
