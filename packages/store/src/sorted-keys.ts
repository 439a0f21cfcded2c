import { sortedBtree } from '#engines';

/** A set of strings in order. */
export interface SortedKeys {
  set(key: string, value: undefined): unknown;
  delete(key: string): unknown;
  /** In ascending order. */
  keys(lowest: string): Iterable<string>;
}

/** Creates an empty set. */
export function sortedKeys(): SortedKeys {
  // The class is a CommonJS default export, which Node and bundlers import differently.
  return sortedBtree().EmptyBTree.clone();
}
