/**
 * The fixed limits of configuration. One write holds a release, an audit entry and the head of the namespace twice (the
 * compare and the put), so these sizes together stay below the store's `commandBytes`.
 */
export const configLimits = Object.freeze({
  /** UTF-8 bytes of the name of a namespace, a gray release, a saved draft, an author or an instance. */
  nameBytes: 256,
  /** UTF-8 bytes of the key of an item. */
  keyBytes: 1_024,
  /** UTF-8 bytes of a comment or a reason. */
  commentBytes: 4_096,
  /** Items in one release. */
  items: 10_000,
  /** Levels of arrays and objects in one value. */
  depth: 32,
  /** Bytes of the items of one release or saved draft as they are stored (JSON). */
  releaseBytes: 512 * 1_024,
  /** Running gray releases in one namespace. */
  grays: 16,
  /** Bytes of the rules of one gray release, and of the labels of one instance (JSON). */
  rulesBytes: 4_096,
  /** Saved drafts in one namespace. */
  drafts: 32,
  /** The largest `keep`. */
  keep: 1_000,
  /** Attempts of one change while other writers keep winning the compare-and-swap. */
  attempts: 32,
});
