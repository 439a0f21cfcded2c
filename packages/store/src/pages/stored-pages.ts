import { ByteReader, ByteWriter, corrupt, featureLevels } from '@coterie/kv/commands';
import { crc32c } from '@coterie/wal';
import { completion } from '../completion.js';
import { blockKey, blockKeys } from '../memory/stored-keys.js';
import type { OrderedEntry, OrderedKey, OrderedStore } from '../ordered/ordered-store.js';
import type { StoreState } from '../types.js';
import { lengthOf, type Page, piecesOf, toPages } from './paged-bytes.js';
import { leaseBytes, leasePages, withLeasePages } from './paged-state.js';

/**
 * The first byte of a directory, which no format of the leases begins with. The record keeps its version, so an older
 * build reports the feature level that it lacks. It would take a new version for damage, and discard the store.
 */
const directoryMark = 0xd1;
/** The most that a table without leases takes. It stays in the record. */
const emptyTableBytes = 16;
/** Bytes of one read at the start. */
const readBytes = 512 * 1024;

/** A page's base or patch as a value of the ordered store. Its checksum also reveals an outdated value. */
interface Block {
  readonly id: number;
  readonly crc: number;
}

/** What a checkpoint has left to do once its new blocks are durable. */
export interface SavedPages {
  /** The state for the checkpoint record. */
  readonly recorded: StoreState;
  /** To delete in the batch of that record. */
  readonly obsolete: readonly OrderedKey[];
  /** The blocks on disk after that batch. */
  readonly stored: StoredPages;
}

/**
 * The lease pages of a checkpoint in the ordered store, from feature level 9. In place of the leases, the record has a
 * directory: the mark, and for each page its length, whether it has a patch, and the id and CRC-32C of each block.
 *
 * This is shadow paging. New blocks get ids that the last checkpoint does not use, and are durable before any record
 * names them. So a crash between batches leaves only unreferenced blocks, which the next checkpoint overwrites or
 * deletes. Ids are reused, because LevelDB would never compact the deleted start of an ever-growing range.
 */
export class StoredPages {
  /** By the identity of their buffers, which never change. */
  readonly #blocks = new Map<Uint8Array, Block>();
  /** Unreferenced ones included. */
  readonly #keys = new Set<OrderedKey>();

  /** Reads the pages that a record names, if any. @throws CoterieError ERR_CORRUPT, ERR_STORAGE */
  async load(store: OrderedStore, recorded: StoreState): Promise<StoreState> {
    // Below level 9, only an interrupted migration leaves blocks, and it writes block 0 first.
    if (!hasPages(recorded) && store.getSync(blockKey(0), undefined) === undefined) return recorded;
    const values = await readBlocks(store);
    for (const key of values.keys()) this.#keys.add(key);
    if (!hasPages(recorded) || piecesOf(leasePages(recorded)).next().value?.bytes[0] !== directoryMark) return recorded;
    const directory = new ByteReader(recorded.leases.subarray(1));
    const block = (): Uint8Array => {
      const [id, crc] = [directory.uint(), directory.uint()];
      const bytes = values.get(blockKey(id));
      if (bytes === undefined || crc32c(bytes) !== crc) throw corrupt(`block ${id} of the checkpoint's leases`);
      this.#blocks.set(bytes, { id, crc });
      return bytes;
    };
    const pages: Page[] = [];
    while (directory.left > 0) {
      const [length, patched] = [directory.uint(), directory.flag()];
      pages.push({ length, base: block(), patch: patched ? block() : undefined });
    }
    return withLeasePages(recorded, pages);
  }

  /** How many bytes of leases a checkpoint of this state writes. */
  newBytes(state: StoreState): number {
    if (!hasPages(state)) return leaseBytes(state);
    const unwritten = leasePages(state)
      .flatMap(buffersOf)
      .filter((bytes) => !this.#blocks.has(bytes));
    return [...new Set(unwritten)].reduce((sum, { length }) => sum + length, 0);
  }

  /** Passes the state's new blocks to `put`. This object does not change, so a failed checkpoint can be retried. */
  async save(state: StoreState, put: (key: OrderedKey, bytes: Uint8Array) => Promise<void>): Promise<SavedPages> {
    const [pages, stored] = [leasePages(state), new StoredPages()];
    if (!hasPages(state) || lengthOf(pages) <= emptyTableBytes)
      return { recorded: state, obsolete: [...this.#keys], stored };
    const ids = this.#freeIds();
    const directory = new ByteWriter(1024);
    directory.u8(directoryMark);
    for (const page of pages) {
      directory.uint(page.length);
      directory.u8(page.patch === undefined ? 0 : 1);
      for (const bytes of buffersOf(page)) {
        const known = stored.#blocks.get(bytes) ?? this.#blocks.get(bytes);
        const block = known ?? { id: ids.next().value, crc: crc32c(bytes) };
        if (known === undefined) await put(blockKey(block.id), bytes);
        stored.#blocks.set(bytes, block);
        stored.#keys.add(blockKey(block.id));
        directory.uint(block.id);
        directory.uint(block.crc);
      }
    }
    const obsolete = [...this.#keys].filter((key) => !stored.#keys.has(key));
    return { recorded: withLeasePages(state, toPages(directory.finish())), obsolete, stored };
  }

  *#freeIds(): Generator<number, never> {
    const used = new Set([...this.#blocks.values()].map(({ id }) => id));
    for (let id = 0; ; id++) if (!used.has(id)) yield id;
  }
}

/** Whether a checkpoint of this state writes only the leases that have changed. Otherwise its record has all. */
export const hasPages = ({ featureLevel }: StoreState): boolean => featureLevel >= featureLevels.leasePages;

const buffersOf = ({ base, patch }: Page): Uint8Array[] => (patch === undefined ? [base] : [base, patch]);

async function readBlocks(store: OrderedStore): Promise<ReadonlyMap<OrderedKey, Uint8Array>> {
  const values = new Map<OrderedKey, Uint8Array>();
  const cursor = store.iterate({ ...blockKeys, reverse: false, pageBytes: readBytes });
  try {
    for (;;) {
      const entries = await completion<readonly OrderedEntry[]>((done) => cursor.next(done));
      if (entries.length === 0) return values;
      for (const [key, value] of entries) values.set(key, value);
    }
  } finally {
    cursor.close();
  }
}
