import { CoterieError } from '@coterie/errors';
import { firstFeatureLevel } from '@coterie/kv/commands';
import { crc32c } from '@coterie/wal';
import { emptyManifest, type HistoryManifest, type HistorySegment } from '../history/manifest.js';
import { joinPages, lengthOf, type Page, slicePages, toPages, wholePage } from '../pages/paged-bytes.js';
import { leaseBytes, leasePages, withLeasePages } from '../pages/paged-state.js';
import type { StoredPages } from '../pages/stored-pages.js';
import type { StoreState } from '../types.js';

/** A checkpoint's metadata, written in the same batch as its keys. */
export interface CheckpointRecord {
  readonly state: StoreState;
  readonly history: HistoryManifest;
}

/** A durable checkpoint, with the blocks that hold its leases. */
export interface StoredCheckpoint extends CheckpointRecord {
  readonly pages: StoredPages;
}

/**
 * Nothing has been applied. The first change makes revision 2, as in etcd (§1.1 of its API reference: a fresh store is
 * at revision 1).
 */
export const initialState: StoreState = {
  appliedIndex: 0,
  appliedTerm: 0,
  revision: 1,
  compactRevision: 0,
  logTimeMs: 0,
  chain: 0,
  contentSum: 0,
  keys: 0,
  featureLevel: firstFeatureLevel,
  quotas: new Uint8Array(0),
  cluster: new Uint8Array(0),
  sessions: new Uint8Array(0),
  leases: new Uint8Array(0),
};

export const initialCheckpoint: CheckpointRecord = { state: initialState, history: emptyManifest };

const formatVersion = 2;
/** Numbers of the state, and the next ordinal. */
const numbersCount = 10;
/** After the version and the numbers: the lengths of the four parts, and the number of segments. */
const lengthsAt = 4 + numbersCount * 8;
const headBytes = lengthsAt + 5 * 4;
const segmentInfoBytes = 4 * 8;
export const checksumBytes = 4;
/** About a millisecond of copying and checksums. */
const sliceBytes = 512 * 1024;

/**
 * Little-endian: version uint32; the state's numbers and the next ordinal as float64; five lengths; bytes; segments;
 * CRC32C of it all.
 */
export function encodeCheckpoint(record: CheckpointRecord): Uint8Array {
  const bytes = new Uint8Array(recordLength(record));
  let at = 0;
  for (const slice of recordSlices(record)) {
    bytes.set(slice, at);
    at += slice.length;
  }
  return bytes;
}

/** The size of the encoded record. */
export function recordLength({ state, history }: CheckpointRecord): number {
  const partBytes = state.cluster.length + state.sessions.length + leaseBytes(state) + state.quotas.length;
  return headBytes + partBytes + history.segments.length * segmentInfoBytes + checksumBytes;
}

/** The encoded record in slices, each computed on demand. */
export function* recordSlices(record: CheckpointRecord): Generator<Uint8Array, undefined> {
  const { state, history } = record;
  const before = [encodeHead(record), state.cluster, state.sessions].flatMap(toPages);
  const after = [state.quotas, encodeSegments(history)].flatMap(toPages);
  let [pending, crc] = [[] as Page[], 0];
  let pendingBytes = 0;
  for (const page of [...before, ...leasePages(state), ...after]) {
    pending.push(page);
    pendingBytes += page.length;
    if (pendingBytes < sliceBytes) continue;
    const slice = joinPages(pending);
    [pending, pendingBytes, crc] = [[], 0, crc32c(slice, crc)];
    yield slice;
  }
  const last = joinPages([...pending, wholePage(new Uint8Array(checksumBytes))]);
  new DataView(last.buffer).setUint32(pendingBytes, crc32c(last, crc, 0, pendingBytes), true);
  yield last;
}

function encodeHead({ state, history }: CheckpointRecord): Uint8Array {
  const bytes = new Uint8Array(headBytes);
  const view = new DataView(bytes.buffer);
  view.setUint32(0, formatVersion, true);
  const numbers = [
    state.appliedIndex,
    state.appliedTerm,
    state.revision,
    state.compactRevision,
    state.logTimeMs,
    state.chain,
    state.contentSum,
    state.keys,
    state.featureLevel,
    history.nextOrdinal,
  ];
  numbers.forEach((number, position) => view.setFloat64(4 + position * 8, number, true));
  const { cluster, sessions, quotas } = state;
  const lengths = [cluster.length, sessions.length, leaseBytes(state), quotas.length, history.segments.length];
  lengths.forEach((length, position) => view.setUint32(lengthsAt + position * 4, length, true));
  return bytes;
}

function encodeSegments(history: HistoryManifest): Uint8Array {
  const bytes = new Uint8Array(history.segments.length * segmentInfoBytes);
  const view = new DataView(bytes.buffer);
  let at = 0;
  for (const { ordinal, firstRevision, lastRevision, bytes: length } of history.segments) {
    [ordinal, firstRevision, lastRevision, length].forEach((number, position) => {
      view.setFloat64(at + position * 8, number, true);
    });
    at += segmentInfoBytes;
  }
  return bytes;
}

/** Reads what `encodeCheckpoint` wrote. @throws CoterieError ERR_CORRUPT */
export function decodeCheckpoint(given: Uint8Array): CheckpointRecord {
  return decodePagedCheckpoint(toPages(given), crc32c(given.subarray(0, -checksumBytes)));
}

/** Like {@link decodeCheckpoint}. The leases stay in the given pages. @param crc of all bytes before the checksum */
export function decodePagedCheckpoint(pages: readonly Page[], crc: number): CheckpointRecord {
  const part = (from: number, to: number): Uint8Array => joinPages(slicePages(pages, from, to));
  const end = lengthOf(pages) - checksumBytes;
  if (end < headBytes || new DataView(part(end, Infinity).buffer).getUint32(0, true) !== crc)
    throw damaged('its checksum does not match');
  const view = new DataView(part(0, headBytes).buffer);
  const version = view.getUint32(0, true);
  if (version !== formatVersion) throw damaged(`it has format ${version}, this build reads ${formatVersion}`);
  const length = (position: number): number => view.getUint32(lengthsAt + position * 4, true);
  const clusterEnd = headBytes + length(0);
  const sessionsEnd = clusterEnd + length(1);
  const leasesEnd = sessionsEnd + length(2);
  const quotasEnd = leasesEnd + length(3);
  const count = length(4);
  if (quotasEnd + count * segmentInfoBytes !== end) throw damaged('its lengths disagree');
  const number = (position: number): number => view.getFloat64(4 + position * 8, true);
  const others = {
    appliedIndex: number(0),
    appliedTerm: number(1),
    revision: number(2),
    compactRevision: number(3),
    logTimeMs: number(4),
    chain: number(5),
    contentSum: number(6),
    keys: number(7),
    featureLevel: number(8),
    quotas: part(leasesEnd, quotasEnd),
    cluster: part(headBytes, clusterEnd),
    sessions: part(clusterEnd, sessionsEnd),
  };
  const state = withLeasePages(others, slicePages(pages, sessionsEnd, leasesEnd));
  return { state, history: { nextOrdinal: number(9), segments: decodeSegments(part(quotasEnd, end)) } };
}

function decodeSegments(bytes: Uint8Array): HistorySegment[] {
  const view = new DataView(bytes.buffer);
  const segments: HistorySegment[] = [];
  for (let at = 0; at < bytes.length; at += segmentInfoBytes) {
    segments.push({
      ordinal: view.getFloat64(at, true),
      firstRevision: view.getFloat64(at + 8, true),
      lastRevision: view.getFloat64(at + 16, true),
      bytes: view.getFloat64(at + 24, true),
    });
  }
  return segments;
}

function damaged(why: string): Error {
  return new CoterieError('ERR_CORRUPT', { message: `the state of the checkpoint is damaged: ${why}` });
}
