/*
 * The messages of `proto/` that several modules handle. In a decoded request, a missing field has its zero value, and a
 * missing message is null. In a response, zero values may be left out.
 */
import { keyAlone, type KeyRange, type RawEntry } from '@coterie/kv/commands';
import type { Position } from '@coterie/peer/gateway';

/** A decoded 64-bit integer. */
export type Int64 = number | { toNumber(): number; toString(): string };
/** Decoded bytes. The zero value is an empty array. */
export type Bytes = Buffer | readonly never[];

export interface Header {
  readonly cluster_id?: number;
  readonly member_id?: number;
  readonly revision?: number;
  readonly raft_term?: number;
}

export interface KeyValue {
  readonly key: Uint8Array;
  readonly mod_revision: number;
  readonly create_revision?: number;
  readonly version?: number;
  readonly value?: Uint8Array | undefined;
  readonly lease?: number | undefined;
}

export interface ById {
  readonly ID: Int64;
}

export interface KeyInterval {
  readonly key: Bytes;
  readonly range_end: Bytes;
}

export interface RangeRequest extends KeyInterval {
  readonly limit: Int64;
  readonly revision: Int64;
  readonly sort_order: number;
  readonly sort_target: number;
  readonly serializable: boolean;
  readonly keys_only: boolean;
  readonly count_only: boolean;
  readonly min_mod_revision: Int64;
  readonly max_mod_revision: Int64;
  readonly min_create_revision: Int64;
  readonly max_create_revision: Int64;
}

export interface PutRequest {
  readonly key: Bytes;
  readonly value: Bytes;
  readonly lease: Int64;
  readonly prev_kv: boolean;
  readonly ignore_value: boolean;
  readonly ignore_lease: boolean;
}

export interface DeleteRangeRequest extends KeyInterval {
  readonly prev_kv: boolean;
}

export interface Compare extends KeyInterval {
  readonly result: number;
  readonly target: number;
  readonly version: Int64;
  readonly create_revision: Int64;
  readonly mod_revision: Int64;
  readonly value: Bytes;
  readonly lease: Int64;
}

export interface RequestOp {
  readonly request_range?: RangeRequest | null;
  readonly request_put?: PutRequest | null;
  readonly request_delete_range?: DeleteRangeRequest | null;
  readonly request_txn?: TxnRequest | null;
}

export interface TxnRequest {
  readonly compare: readonly Compare[];
  readonly success: readonly RequestOp[];
  readonly failure: readonly RequestOp[];
}

export interface WatchCreateRequest extends KeyInterval {
  readonly start_revision: Int64;
  readonly progress_notify: boolean;
  readonly filters: readonly number[];
  readonly prev_kv: boolean;
  readonly watch_id: Int64;
  readonly fragment: boolean;
}

export interface WatchRequest {
  readonly create_request: WatchCreateRequest | null;
  readonly cancel_request: { readonly watch_id: Int64 } | null;
  readonly progress_request: object | null;
}

/** A value beyond the safe integers becomes the nearest one, which is above every revision, version and count. */
export function numberOf(value: Int64): number {
  const number = typeof value === 'number' ? value : value.toNumber();
  return Math.max(-Number.MAX_SAFE_INTEGER, Math.min(number, Number.MAX_SAFE_INTEGER));
}

/** Replaces an id that no lease can have, so that it fails where etcd looks it up. The gateway never grants it. */
export const noSuchLease = Number.MAX_SAFE_INTEGER;

export function leaseIdOf(value: Int64): number {
  const id = numberOf(value);
  return id > 0 ? id : noSuchLease;
}

const noBytes = Buffer.alloc(0);

export function bufferOf(bytes: Bytes): Buffer {
  return bytes.length === 0 ? noBytes : (bytes as Buffer);
}

/** The engine represents a key as a string with one character per byte. */
export function keyOf(bytes: Bytes): string {
  return bufferOf(bytes).toString('latin1');
}

export function keyBytes(key: string): Buffer {
  return Buffer.from(key, 'latin1');
}

export function headerOf(position: Position, revision = position.revision): Header {
  return { cluster_id: position.clusterUid, member_id: position.memberId, revision, raft_term: position.term };
}

export function keyValueOf(entry: RawEntry, withValue = true): KeyValue {
  return {
    key: keyBytes(entry.key),
    create_revision: entry.createRevision,
    mod_revision: entry.modRevision,
    version: entry.version,
    value: withValue && entry.value.length > 0 ? entry.value : undefined,
    lease: entry.lease === 0 ? undefined : entry.lease,
  };
}

/** An upper bound for the encoded size of an entry. */
export function sizeOf(entry: RawEntry): number {
  return entry.key.length + entry.value.length + 64;
}

/** No `range_end` selects one key, and a zero byte selects all keys from `key` on. */
export function rangeOf({ key, range_end }: KeyInterval): KeyRange {
  const [start, end] = [keyOf(key), keyOf(range_end)];
  if (end === '') return keyAlone(start);
  if (end !== '\0') return { start, end: end < start ? start : end };
  // No key is empty, so this is the whole key space, which a role on the empty prefix covers.
  return { start: start === '\0' ? '' : start };
}
