/**
 * The key-value store without a cluster: `openStore`, and the parts that a `Kv` is built from.
 *
 * @packageDocumentation
 */
export * from '@coterie/mvcc';
