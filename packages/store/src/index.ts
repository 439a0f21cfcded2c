/**
 * A multi-version store. It keeps each key's latest version in LevelDB, changes since the last checkpoint in memory,
 * and the revision history in separate files.
 *
 * @packageDocumentation
 * @example
 * ```ts
 * import { openLevelStore, type OpenLevelStoreOptions, type Store } from '@coterie/store';
 *
 * export const open = (options: OpenLevelStoreOptions): Promise<Store> => openLevelStore(options);
 * ```
 */
export { decodeCheckpoint, encodeCheckpoint, initialState } from './checkpoint/checkpoint-record.js';
export { levelError } from './level/classic-error.js';
export { classicOrderedStores, preloadLevel } from './level/classic-ordered-store.js';
export { completion } from './completion.js';
export type { ContentHash } from './read/content-hash.js';
export { ContentSum } from './memory/content-sum.js';
export { memoryShares, resolveMemory, resolveMemoryBytes, type MemorySizes, type MemoryUse } from './memory-budget.js';
export { ByteQueue } from './history/byte-queue.js';
export { ChangeAssembler } from './history/change-assembler.js';
export { ListedRun } from './history/change-run.js';
export { emptyManifest } from './history/manifest.js';
export { tableBlocks } from './level/files/level-table.js';
export { behind } from './images/deleted-runs.js';
export { ModelOrderedStores } from './ordered/model-ordered-store.js';
export { closeQuietly, openLevelStore, type OpenLevelStoreOptions } from './open-level-store.js';
export type { FileStep, FileWalk, OrderedStore, OrderedStores } from './ordered/ordered-store.js';
export { OrderedIndex } from './memory/ordered-index.js';
export { recordChecksum } from './memory/record-checksum.js';
export { checkRecord, decodeRecord, encodeRecord } from './memory/record-codec.js';
export { blockHeadBytes, decodeItems, encodeBlock, encodeItem } from './snapshot/snapshot-format.js';
export { joinPages, pageLimits, PageWriter, PatchWriter, piecesOf, toPages } from './pages/paged-bytes.js';
export type { Page, Piece } from './pages/paged-bytes.js';
export { encodedState, leasePages, takeLeasePages, withLeasePages } from './pages/paged-state.js';
export { StateBlockReader, streamStateBlock } from './snapshot/state-block.js';
export { sortedKeys } from './sorted-keys.js';
export type { Store, StoreHost } from './store.js';
export { StoreBuilder } from './store-builder.js';
export type { StoreLimits } from './store-limits.js';
export type { StoreStatistics } from './store-statistics.js';
export type {
  FrozenPart,
  FrozenState,
  KeyEvent,
  KeyRecord,
  KeyedRecord,
  KeyVersion,
  RevisionEvents,
  StoreState,
  StoreView,
  ViewRange,
  Wanted,
} from './types.js';
