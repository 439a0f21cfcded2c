import { compareKeys, type KeyRange, type RawEntry } from '@coterie/kv/commands';
import { keyValueOf, numberOf, sizeOf, type Int64, type KeyValue, type RangeRequest } from '../wire/messages.js';
import { rangeOf } from '../wire/messages.js';
import { etcdError } from '../wire/status.js';

type Order = (a: RawEntry, b: RawEntry) => number;

/** A validated range request. */
export interface RangeQuery {
  readonly range: KeyRange;
  /** Undefined: the latest. */
  readonly revision: number | undefined;
  /** `Infinity` without a limit. */
  readonly limit: number;
  readonly keysOnly: boolean;
  readonly countOnly: boolean;
  /** Whether the result or the sort order depends on values. */
  readonly needsValues: boolean;
  /** Descending key order, which the engine provides. */
  readonly reverse: boolean;
  /** Any order other than by key. */
  readonly order: Order | undefined;
  readonly filter: ((entry: RawEntry) => boolean) | undefined;
}

/** A range response without its header. */
export interface RangeBody {
  readonly kvs: readonly KeyValue[];
  /** The entries of a large range, already encoded. `kvs` is then empty. */
  readonly pages?: readonly Uint8Array[];
  readonly more: boolean;
  readonly count: number;
}

/** By `SortTarget`. */
const orders: readonly (Order | undefined)[] = [
  undefined,
  (a, b) => a.version - b.version,
  (a, b) => a.createRevision - b.createRevision,
  (a, b) => a.modRevision - b.modRevision,
  (a, b) => Buffer.compare(a.value, b.value),
];
const byValue = 4;
const descend = 2;
/** A range up to this size is encoded with the rest of its response. */
const unpagedBytes = 4 << 10;

/** @throws StatusError */
export function queryOf(request: RangeRequest): RangeQuery {
  const { sort_order, sort_target, keys_only, count_only } = request;
  if (request.key.length === 0) throw etcdError('emptyKey');
  if (sort_order < 0 || sort_order > descend || !(sort_target in orders)) throw etcdError('invalidSort');
  const [revision, limit] = [numberOf(request.revision), numberOf(request.limit)];
  const ascending = orders[sort_target];
  const sign = sort_order === descend ? -1 : 1;
  return {
    range: rangeOf(request),
    revision: revision > 0 ? revision : undefined,
    limit: limit > 0 ? limit : Infinity,
    keysOnly: keys_only,
    countOnly: count_only,
    needsValues: !keys_only || sort_target === byValue,
    reverse: ascending === undefined && sort_order === descend,
    order: ascending && ((a, b) => sign * ascending(a, b) || compareKeys(a.key, b.key)),
    filter: filterOf(request),
  };
}

function filterOf(request: RangeRequest): RangeQuery['filter'] {
  const min = (bound: Int64): number => numberOf(bound) || -Infinity;
  const max = (bound: Int64): number => numberOf(bound) || Infinity;
  const [minMod, maxMod] = [min(request.min_mod_revision), max(request.max_mod_revision)];
  const [minCreate, maxCreate] = [min(request.min_create_revision), max(request.max_create_revision)];
  if (![minMod, maxMod, minCreate, maxCreate].some(Number.isFinite)) return undefined;
  return ({ modRevision, createRevision }) =>
    modRevision >= minMod && modRevision <= maxMod && createRevision >= minCreate && createRevision <= maxCreate;
}

/** Filters, sorts and limits the pages of a range. It keeps only the entries that can still be in the result. */
export class Selection {
  readonly #query: RangeQuery;
  readonly #entries: RawEntry[] = [];
  #more = false;
  #taken = 0;

  constructor(query: RangeQuery) {
    this.#query = query;
  }

  /** Whether no later page can change the result. */
  get complete(): boolean {
    return this.#more && this.#query.order === undefined;
  }

  get size(): number {
    return this.#entries.length;
  }

  get bytes(): number {
    return this.#entries.reduce((sum, entry) => sum + sizeOf(entry), 0);
  }

  /** Whether the entries should be encoded in pages. */
  get large(): boolean {
    return this.bytes > unpagedBytes;
  }

  /** @param page in the query's key order */
  add(page: readonly RawEntry[]): void {
    const { filter, order } = this.#query;
    const limit = this.#query.limit - this.#taken;
    const entries = this.#entries;
    for (const entry of page) if (filter?.(entry) !== false) entries.push(entry);
    if (order !== undefined) entries.sort(order);
    if (entries.length <= limit) return;
    entries.length = limit;
    this.#more = true;
  }

  /** Removes the first entries, of about `bytesMax`. With a sort order, all pages must have been added. */
  take(bytesMax: number): KeyValue[] {
    let [count, bytes] = [0, 0];
    while (count < this.#entries.length && bytes < bytesMax) bytes += sizeOf(this.#entries[count++]!);
    this.#taken += count;
    return this.#entries.splice(0, count).map((entry) => keyValueOf(entry, !this.#query.keysOnly));
  }

  /** @param count the number of keys in the range, regardless of filters and the limit */
  body(count: number, pages: readonly Uint8Array[]): RangeBody {
    return { kvs: this.take(Infinity), more: this.#more, count, ...(pages.length > 0 && { pages }) };
  }
}
