import type { BinaryKey, RawEntry } from '@coterie/kv/commands';
import { type KeyedRecord, type KeyRecord, recordChecksum } from '@coterie/store';

/**
 * Builds the next version of a key.
 *
 * Its value is still a view of the received frame. The store replaces it with a copy on commit.
 */
export function nextRecord(
  key: BinaryKey,
  value: Uint8Array,
  before: KeyRecord | undefined,
  revision: number,
  lease: number,
): KeyRecord {
  const record = {
    value,
    createRevision: before === undefined ? revision : before.createRevision,
    modRevision: revision,
    version: before === undefined ? 1 : before.version + 1,
    lease,
    crc32c: 0,
  };
  record.crc32c = recordChecksum(key, record);
  return record;
}

export function rawEntry(key: BinaryKey, record: KeyRecord): RawEntry {
  const { value, createRevision, modRevision, version, lease } = record;
  return { key, value, createRevision, modRevision, version, lease };
}

/** What a version's metadata counts for in byte limits. */
export const recordOverheadBytes = 64;

/** As `entryBytes`, without reading a value that was left on disk. */
export function storedBytes(found: KeyedRecord): number {
  return found.key.length + (found.head?.valueBytes ?? found.record.value.length) + recordOverheadBytes;
}

/** What an entry counts for in byte limits: its key, value and metadata. */
export function entryBytes(key: BinaryKey, record: { readonly value: Uint8Array }): number {
  return key.length + record.value.length + recordOverheadBytes;
}
