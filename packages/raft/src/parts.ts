/**
 * What Coterie's other packages need from this one. It is internal, and can change in any release.
 *
 * @packageDocumentation
 */
export { decodeEntryBatch } from './node/entry-batch.js';
export { SnapshotReception } from './node/snapshot-reception.js';
