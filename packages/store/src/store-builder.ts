import type { FileSystem } from '@coterie/wal';
import { writeFirstCheckpoint } from './checkpoint/first-checkpoint.js';
import { completion } from './completion.js';
import { emptyManifest } from './history/manifest.js';
import type { OrderedStore, OrderedStores } from './ordered/ordered-store.js';
import { encodeRecord } from './memory/record-codec.js';
import { StoreDirectory } from './store-directory.js';
import { storedKey } from './memory/stored-keys.js';
import { SyncedBatches } from './ordered/synced-batches.js';
import type { KeyedRecord, StoreState } from './types.js';

interface Place {
  readonly directory: StoreDirectory;
  readonly ordered: OrderedStores;
  readonly number: number;
  readonly successor: boolean;
}

/**
 * Builds a store without history. The checkpoint record is written last, so an earlier crash leaves no valid store.
 *
 * In an empty directory, the result becomes current. A successor is built beside the current store instead. Like a
 * received snapshot, it replaces that at the next open if the log starts after it, and is removed otherwise.
 */
export class StoreBuilder {
  readonly #place: Place;
  readonly #store: OrderedStore;
  readonly #batches: SyncedBatches;
  #closed: Promise<undefined> | undefined;

  private constructor(place: Place, store: OrderedStore) {
    this.#place = place;
    this.#store = store;
    this.#batches = new SyncedBatches(store);
  }

  /** @throws CoterieError ERR_STORAGE */
  static async begin(
    files: FileSystem,
    ordered: OrderedStores,
    path: string,
    successor = false,
  ): Promise<StoreBuilder> {
    const directory = new StoreDirectory(files, path);
    const number = successor ? Math.max(0, ...directory.numbers()) + 1 : 1;
    files.mkdir(directory.storePath(number));
    const store = await ordered.open(directory.orderedPath(number));
    return new StoreBuilder({ directory, ordered, number, successor }, store);
  }

  /** One call at a time. */
  async add(items: readonly KeyedRecord[]): Promise<void> {
    for (const { key, record } of items) await this.#batches.put(storedKey(key), encodeRecord(record));
  }

  /** Durable when it resolves. */
  async finish(state: StoreState): Promise<void> {
    await writeFirstCheckpoint(this.#batches, { state, history: emptyManifest });
    await this.close();
    if (!this.#place.successor) this.#place.directory.makeCurrent(this.#place.number);
  }

  /** Idempotent. */
  async close(): Promise<void> {
    this.#batches.discard();
    await (this.#closed ??= completion<undefined>((done) => this.#store.close(done)));
  }

  /** Frees the space of a successor that will not be used. */
  async discard(): Promise<void> {
    await this.close();
    await this.#place.directory.remove(this.#place.number, this.#place.ordered);
  }
}
