import { CoterieError } from '@coterie/errors';
import { recordChecksum } from './record-checksum.js';
import type { BinaryKey } from '@coterie/kv/commands';
import type { KeyRecord } from '../types.js';

/**
 * The metadata of a record: createRevision, modRevision, version and lease as little-endian float64 (exact for safe
 * integers), then the checksum of `recordChecksum` as little-endian uint32. In LevelDB the value follows at once.
 */
export const recordHeadBytes = 36;
export const modRevisionOffset = 8;

export function writeRecordHead(view: DataView, at: number, record: KeyRecord): void {
  view.setFloat64(at, record.createRevision, true);
  view.setFloat64(at + modRevisionOffset, record.modRevision, true);
  view.setFloat64(at + 16, record.version, true);
  view.setFloat64(at + 24, record.lease, true);
  view.setUint32(at + 32, record.crc32c, true);
}

/** Does not verify the checksum. */
export function readRecordHead(view: DataView, at: number, value: Uint8Array): KeyRecord {
  return {
    value,
    createRevision: view.getFloat64(at, true),
    modRevision: view.getFloat64(at + modRevisionOffset, true),
    version: view.getFloat64(at + 16, true),
    lease: view.getFloat64(at + 24, true),
    crc32c: view.getUint32(at + 32, true),
  };
}

/** @throws CoterieError ERR_CORRUPT when head, key and value do not belong together */
export function readRecord(view: DataView, at: number, key: BinaryKey, value: Uint8Array): KeyRecord {
  const record = readRecordHead(view, at, value);
  checkRecord(key, record);
  return record;
}

/** Verifies a record's checksum. @throws CoterieError ERR_CORRUPT */
export function checkRecord(key: BinaryKey, record: KeyRecord): void {
  if (recordChecksum(key, record) !== record.crc32c) throw corruptRecord(key, 'its checksum does not match');
}

/** A view of each record would cost more than copying its head through here. */
const head = new Uint8Array(recordHeadBytes);
const headView = new DataView(head.buffer);

/** The value of a key in LevelDB. @param space is overwritten if the record fits */
export function encodeRecord(record: KeyRecord, space?: Uint8Array): Uint8Array {
  const size = recordHeadBytes + record.value.length;
  const bytes = space !== undefined && size <= space.length ? space.subarray(0, size) : Buffer.allocUnsafe(size);
  writeRecordHead(headView, 0, record);
  bytes.set(head);
  bytes.set(record.value, recordHeadBytes);
  return bytes;
}

/** Reads what `encodeRecord` wrote. @throws CoterieError ERR_CORRUPT */
export function decodeRecord(key: BinaryKey, bytes: Uint8Array): KeyRecord {
  if (bytes.length < recordHeadBytes) throw corruptRecord(key, `it has only ${bytes.length} bytes`);
  const { buffer, byteOffset, length } = bytes;
  const value = new Uint8Array(buffer, byteOffset + recordHeadBytes, length - recordHeadBytes);
  for (let at = 0; at < recordHeadBytes; at++) head[at] = bytes[at]!;
  return readRecord(headView, 0, key, value);
}

function corruptRecord(key: BinaryKey, why: string): Error {
  const shown = JSON.stringify(key.length > 64 ? `${key.slice(0, 64)}…` : key);
  return new CoterieError('ERR_CORRUPT', { message: `the stored record of key ${shown} is damaged: ${why}` });
}
