/**
 * The key-value store without a cluster: `openStore`, and the parts that a `Kv` is built from.
 *
 * @packageDocumentation
 * @module coterie/mvcc
 */
export * from '@coterie/mvcc';
