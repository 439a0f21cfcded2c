import type { BinaryKey, DeleteReason, KeyRange } from '@coterie/kv/commands';
import type { Page } from './pages/paged-bytes.js';

/** The newest version of a live key. */
export interface KeyRecord {
  readonly value: Uint8Array;
  readonly createRevision: number;
  readonly modRevision: number;
  readonly version: number;
  /** 0: no lease. */
  readonly lease: number;
  /** CRC32C over key and record; checked on every read from disk. */
  readonly crc32c: number;
}

/** One change of one key. `after` undefined: deleted; `before` undefined: created. */
export interface KeyEvent {
  readonly key: BinaryKey;
  readonly after: KeyRecord | undefined;
  readonly before: KeyRecord | undefined;
  /** Why the key was deleted; default 'deleted'. */
  readonly reason?: DeleteReason;
}

/** All changes of one revision, in the order in which they were made. Never empty, never split. */
export interface RevisionEvents {
  readonly revision: number;
  readonly events: readonly KeyEvent[];
}

/** A key with its newest version. */
export interface KeyedRecord {
  readonly key: BinaryKey;
  readonly record: KeyRecord;
  /** Set if each access to `record` reads the disk: the record with an empty value, and the length of its value. */
  readonly head?: KeyRecord & { readonly valueBytes: number };
}

/** The replicated state besides the keys: what a checkpoint and a snapshot carry with them, atomically. */
export interface StoreState {
  readonly appliedIndex: number;
  readonly appliedTerm: number;
  readonly revision: number;
  readonly compactRevision: number;
  readonly logTimeMs: number;
  /** The hash chain over all effects so far; equal on every member at the same index. */
  readonly chain: number;
  /** The order-independent sum over all live records, and their number. See `ContentSum`. */
  readonly contentSum: number;
  readonly keys: number;
  /** The feature level in force. */
  readonly featureLevel: number;
  /** Opaque to the store: live bytes and quotas, encoded. */
  readonly quotas: Uint8Array;
  /** Opaque to the store: the encoded configuration and members, the encoded sessions, the encoded leases. */
  readonly cluster: Uint8Array;
  readonly sessions: Uint8Array;
  readonly leases: Uint8Array;
}

/** A large part of a frozen state. It is encoded in slices while the live state keeps changing. */
export interface FrozenPart {
  /** Encodes the next slice. @returns whether it was the last one */
  step(): boolean;
  /** Encodes the rest, and returns all bytes. */
  finish(): Uint8Array;
  /** Like `finish`, without a copy. Pages that have not changed since an earlier freeze have the same buffers. */
  pages?(): readonly Page[];
  /** Releases a part whose bytes are no longer needed. */
  abandon?(): void;
}

/** A state as of one moment, not all of which is encoded yet. */
export type FrozenState = Omit<StoreState, 'leases'> & { readonly leases: Uint8Array | FrozenPart };

/** The keys and ranges that an entry will read. */
export interface Wanted {
  readonly keys: readonly BinaryKey[];
  readonly ranges: readonly WantedRange[];
}

/** A range that an entry will read. */
export interface WantedRange {
  readonly range: KeyRange;
  /** The maximum number of records that are needed. */
  readonly limit: number;
  /** Records beyond so many bytes are probably not needed. Their values are read on access. */
  readonly bytes?: number;
  /** Loading may stop once keys and values exceed so many bytes. `scan` must then be given the same number. */
  readonly stopBytes?: number;
}

/** The range and direction of a scan. */
export interface ViewRange {
  readonly range: KeyRange;
  readonly reverse: boolean;
  /** Whether a repeated scan may be answered from memory. By default it reads and verifies the disk. */
  readonly cached?: boolean;
  /** The reader needs no value that is newer than this revision, so such a record may have an empty one. */
  readonly valuesThrough?: number;
}

/** The size of a scan's pages. */
export interface PageSize {
  readonly pageBytes: number;
  readonly pageRecords?: number | undefined;
}

/** The live keys at one revision, whatever is written meanwhile. Must be closed. */
export interface StoreView {
  readonly revision: number;
  get(key: BinaryKey): Promise<KeyRecord | undefined>;
  /**
   * Records in order, in pages of about `pageBytes`. The first has at most `pageRecords`, so that a short read stays
   * cheap. Yields to the event loop between pages.
   * @throws CoterieError ERR_CORRUPT when a record fails its checksum
   */
  scan(what: ViewRange & PageSize): AsyncIterableIterator<readonly KeyedRecord[]>;
  /** Counts keys, if that costs less than a scan. @param check called for each page; throws to stop */
  count?(range: KeyRange, check?: () => void): Promise<number>;
  close(): Promise<void>;
}

/** A put of a key, or without `record` its deletion. */
export interface KeyVersion {
  readonly revision: number;
  readonly record?: KeyRecord;
  readonly reason?: DeleteReason;
}

/** Versions of one key, newest first. If there may be older ones, `next` is the revision to continue from. */
export interface VersionPage {
  readonly versions: readonly KeyVersion[];
  readonly next?: number;
}
