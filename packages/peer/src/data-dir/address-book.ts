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
}

/** Checks a book that was received from another peer. */
export function isAddressBook(value: unknown): value is AddressBook {
  const { version, members, retired } = (value ?? {}) as Partial<Record<keyof AddressBook, unknown>>;
  const isEntry = (entry: Partial<BookEntry> | null): boolean =>
    [entry?.id, entry?.link].every(Number.isSafeInteger) &&
    [entry?.name, entry?.url, entry?.incarnation].every((text) => typeof text === 'string') &&
    typeof entry?.voter === 'boolean';
  return (
    Number.isSafeInteger(version) &&
    Array.isArray(members) &&
    members.every(isEntry) &&
    Array.isArray(retired) &&
    retired.every((name) => typeof name === 'string')
  );
}
