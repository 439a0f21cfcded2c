import { CoterieError } from '@coterie/errors';
import { type BackgroundFiles, type FileSystem, storageError } from '@coterie/wal';
import { initialCheckpoint, type CheckpointRecord } from './checkpoint/checkpoint-record.js';
import type { Defer } from './completion.js';
import { reconcileHistory } from './history/history.js';
import { LevelStore } from './level-store.js';
import type { OrderedStore, OrderedStores } from './ordered/ordered-store.js';
import { StoredPages } from './pages/stored-pages.js';
import { ignoreBusy, spillPath, StoreDirectory } from './store-directory.js';
import { resolveStoreLimits, type StoreLimits } from './store-limits.js';
import type { Store } from './store.js';
import { recoverCheckpoint } from './checkpoint/recover-checkpoint.js';

/** Options of {@link openLevelStore}. Scheduling and disk access are injected, so that the simulator controls both. */
export interface OpenLevelStoreOptions {
  /** Created if it is missing. Only one process may use it at a time. */
  readonly directory: string;
  readonly files: FileSystem;
  readonly background: BackgroundFiles;
  readonly ordered: OrderedStores;
  /** Runs a function after what already waits on the event loop: `setImmediate`. */
  readonly defer: Defer;
  readonly limits?: Partial<StoreLimits>;
  /**
   * The index up to which the log is truncated, so the store must have applied it; default 0. If the current store is
   * older, a completely received snapshot replaces it: the process crashed after marking that snapshot in the log and
   * before making it current.
   */
  readonly minAppliedIndex?: number;
}

type Opening = OpenLevelStoreOptions & { readonly limits: StoreLimits };

interface Found {
  readonly number: number;
  readonly store: OrderedStore;
  readonly checkpoint: CheckpointRecord | undefined;
}

/**
 * Opens the store in a directory at its last checkpoint, or creates it.
 *
 * @throws CoterieError ERR_CORRUPT when the state is damaged, or older than `minAppliedIndex`; ERR_DATA_DIR_IN_USE;
 *   ERR_STORAGE; ERR_INVALID_ARGUMENT for a bad limit
 */
export async function openLevelStore(options: OpenLevelStoreOptions): Promise<Store> {
  const opening = { ...options, limits: resolveStoreLimits(options.limits) };
  const directory = new StoreDirectory(options.files, options.directory);
  let found: Found | undefined;
  try {
    options.files.mkdir(options.directory);
    directory.removeLeftovers();
    found = await findStore(directory, opening);
    const { number, store, checkpoint: { state, history } = initialCheckpoint } = found;
    const pages = new StoredPages();
    const checkpoint = { state: await pages.load(store, state), history, pages };
    const path = directory.storePath(number);
    reconcileHistory(options.files, path, checkpoint.history);
    for (const other of directory.numbers()) if (other !== number) await directory.remove(other, options.ordered);
    await options.ordered.destroy(spillPath(path), 'optional').catch(ignoreBusy);
    return new LevelStore(directory, number, { directory: path, store, checkpoint }, opening);
  } catch (error) {
    if (found !== undefined) await closeQuietly(found.store);
    throw storageError('cannot open the store', error);
  }
}

async function findStore(directory: StoreDirectory, options: Opening): Promise<Found> {
  const { minAppliedIndex = 0 } = options;
  const current = directory.current();
  if (current !== undefined) {
    const found = await openStore(directory, options, current);
    if (appliedIndex(found) >= minAppliedIndex) return found;
    await closeQuietly(found.store);
  }
  for (const number of directory.numbers().reverse()) {
    if (number === current) continue;
    const found = await openStore(directory, options, number);
    try {
      if (isMissingState(current, found, minAppliedIndex)) {
        directory.makeCurrent(number);
        return found;
      }
    } catch (error) {
      await closeQuietly(found.store);
      throw error;
    }
    await closeQuietly(found.store);
  }
  if (current !== undefined || minAppliedIndex > 0) {
    const message = `the store is behind entry ${minAppliedIndex}, where the log begins: state is missing`;
    throw new CoterieError('ERR_CORRUPT', { message });
  }
  return createStore(directory, options);
}

/**
 * A store that CURRENT does not name may only replace one that is older than the log. A complete store without any
 * CURRENT means that the file was lost, and guessing the current store would be unsafe.
 */
function isMissingState(current: number | undefined, found: Found, minAppliedIndex: number): boolean {
  if (found.checkpoint === undefined) return false;
  if (current === undefined && minAppliedIndex === 0) {
    throw new CoterieError('ERR_CORRUPT', { message: `store-${found.number} holds a state, but CURRENT is missing` });
  }
  return appliedIndex(found) >= minAppliedIndex;
}

async function createStore(directory: StoreDirectory, options: Opening): Promise<Found> {
  const number = (directory.numbers().at(-1) ?? 0) + 1;
  const found = await openStore(directory, options, number);
  try {
    // Written last, so a store without CURRENT has never been used.
    directory.makeCurrent(number);
    return found;
  } catch (error) {
    await closeQuietly(found.store);
    throw error;
  }
}

async function openStore(directory: StoreDirectory, options: Opening, number: number): Promise<Found> {
  options.files.mkdir(directory.storePath(number));
  const { writeBufferBytes, tableCopyBytes } = options.limits ?? {};
  const store = await options.ordered.open(directory.orderedPath(number), writeBufferBytes, undefined, tableCopyBytes);
  try {
    return { number, store, checkpoint: await recoverCheckpoint(store, directory.storePath(number), options) };
  } catch (error) {
    await closeQuietly(store);
    throw error;
  }
}

function appliedIndex(found: Found): number {
  return found.checkpoint?.state.appliedIndex ?? 0;
}

/** Ignores errors of closing: the store is being discarded, or there is already an error to report. */
export function closeQuietly(store: OrderedStore): Promise<void> {
  return new Promise((resolve) => store.close(() => resolve()));
}
