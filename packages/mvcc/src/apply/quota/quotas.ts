import {
  type BinaryKey,
  ByteReader,
  ByteWriter,
  corrupt,
  type KeyRange,
  prefixRange,
  replicatedLimits,
} from '@coterie/kv/commands';
import type { KeyedRecord, RevisionEvents } from '@coterie/store';
import { entryBytes, storedBytes } from '../txn/record.js';

/** The usage of a quota on the whole store (the empty prefix) or on the keys that start with `prefix`. */
export interface QuotaUse {
  readonly prefix: BinaryKey;
  /** The limit. */
  readonly bytes: number;
  /** The live bytes of its keys. While `counting`, only of the keys counted so far. */
  readonly used: number;
  /** Whether the keys that existed when it was set are still being counted. It refuses nothing until then. */
  readonly counting: boolean;
}

/** A quota that a write would exceed. */
export type Exceeded = Pick<QuotaUse, 'prefix' | 'bytes'>;

interface PrefixQuota {
  readonly prefix: BinaryKey;
  bytes: number;
  used: number;
  /** The range that is not counted yet, if any. */
  uncounted: KeyRange | undefined;
}

/** The change in bytes that one revision causes, in total and for each prefix with a quota. */
export interface Growth {
  total: number;
  readonly prefixes: Map<PrefixQuota, number> | undefined;
}

const format = 1;

/**
 * Live bytes and their quotas. This is replicated state that only apply changes, exact at every entry.
 *
 * Live bytes count the newest versions, not files. A delete lowers them at once, so writes are accepted again without a
 * compaction or an operator's action. (etcd measures its file and keeps an alarm raised: etcd issues #9992 and #16779.)
 * A write that lowers them is never refused.
 *
 * A new prefix quota must first count the existing keys. That may take many entries, each of which counts a bounded
 * number of keys from a cursor. Changes before the cursor are counted as they happen, and the count will see those
 * after it, so every key is counted exactly once.
 */
export class Quotas {
  #liveBytes = 0;
  #storeBytes: number = replicatedLimits.quotaBytes;
  readonly #prefixes = new Map<BinaryKey, PrefixQuota>();
  /** The distinct prefix lengths. A key needs one lookup per length, however many prefixes there are. */
  #lengths: readonly number[] = [];

  /** @throws CoterieError ERR_CORRUPT */
  static decode(bytes: Uint8Array): Quotas {
    const quotas = new Quotas();
    if (bytes.length === 0) return quotas;
    const from = new ByteReader(bytes);
    const found = from.u8();
    if (found !== format) throw corrupt(`format ${found} of the quotas`);
    quotas.#liveBytes = from.uint();
    quotas.#storeBytes = from.uint();
    for (let count = from.uint(); count > 0; count--) {
      const prefix = from.text(replicatedLimits.keyBytes);
      const quota = { prefix, bytes: from.uint(), used: from.uint(), uncounted: undefined };
      quotas.#prefixes.set(prefix, from.u8() === 0 ? quota : { ...quota, uncounted: readUncounted(from, prefix) });
    }
    from.end();
    quotas.#measureLengths();
    return quotas;
  }

  encode(): Uint8Array {
    const out = new ByteWriter(64);
    out.u8(format);
    out.uint(this.#liveBytes);
    out.uint(this.#storeBytes);
    out.uint(this.#prefixes.size);
    for (const { prefix, bytes, used, uncounted } of this.#prefixes.values()) {
      out.text(prefix);
      out.uint(bytes);
      out.uint(used);
      out.u8(uncounted === undefined ? 0 : 1);
      if (uncounted !== undefined) out.text(uncounted.start);
    }
    return out.finish();
  }

  get liveBytes(): number {
    return this.#liveBytes;
  }

  /** The store's quota first, then those of prefixes in the order in which they were set. */
  list(): readonly QuotaUse[] {
    const store = { prefix: '', bytes: this.#storeBytes, used: this.#liveBytes, counting: false };
    const prefixes = [...this.#prefixes.values()].map(({ prefix, bytes, used, uncounted }) => {
      return { prefix, bytes, used, counting: uncounted !== undefined };
    });
    return [store, ...prefixes];
  }

  /** The remaining range of each prefix that is being counted. */
  uncounted(): readonly { readonly prefix: BinaryKey; readonly range: KeyRange }[] {
    const left: { readonly prefix: BinaryKey; readonly range: KeyRange }[] = [];
    for (const { prefix, uncounted } of this.#prefixes.values()) {
      if (uncounted !== undefined) left.push({ prefix, range: uncounted });
    }
    return left;
  }

  // ----------------------------------------------------------------------------------------------------------- changes

  /** Computes the growth that a revision would cause, without adding it. */
  measure({ events }: RevisionEvents): Growth {
    const growth: Growth = { total: 0, prefixes: this.#lengths.length === 0 ? undefined : new Map() };
    for (const { key, before, after } of events) {
      const bytes =
        (after === undefined ? 0 : entryBytes(key, after)) - (before === undefined ? 0 : entryBytes(key, before));
      if (bytes === 0) continue;
      growth.total += bytes;
      if (growth.prefixes !== undefined) this.#spread(key, bytes, growth.prefixes);
    }
    return growth;
  }

  /**
   * The quota that refuses this growth, if any. A write that frees space is accepted however far the usage is above the
   * quota, which may have been lowered.
   */
  exceeded(growth: Growth): Exceeded | undefined {
    if (growth.total > 0 && this.#liveBytes + growth.total > this.#storeBytes) {
      return { prefix: '', bytes: this.#storeBytes };
    }
    for (const [{ prefix, bytes, used, uncounted }, more] of growth.prefixes ?? []) {
      if (more > 0 && uncounted === undefined && used + more > bytes) return { prefix, bytes };
    }
    return undefined;
  }

  /** A quick check, without reading keys, that this many bytes fit under every quota. */
  roomFor(bytes: number): boolean {
    if (this.#liveBytes + bytes > this.#storeBytes) return false;
    for (const quota of this.#prefixes.values()) {
      if (quota.uncounted === undefined && quota.used + bytes > quota.bytes) return false;
    }
    return true;
  }

  add(growth: Growth): void {
    this.#liveBytes += growth.total;
    for (const [quota, bytes] of growth.prefixes ?? []) quota.used += bytes;
  }

  // ---------------------------------------------------------------------------------------------------------- settings

  /**
   * Sets the quota of a prefix, or of the whole store (empty prefix).
   *
   * @returns the range that remains to be counted, if any, or 'full' if there are too many quotas
   */
  set(prefix: BinaryKey, bytes: number): KeyRange | undefined | 'full' {
    if (prefix === '') {
      this.#storeBytes = bytes;
      return undefined;
    }
    const known = this.#prefixes.get(prefix);
    if (known !== undefined) {
      known.bytes = bytes;
      return known.uncounted;
    }
    if (this.#prefixes.size >= replicatedLimits.quotas) return 'full';
    const uncounted = prefixRange(prefix);
    this.#prefixes.set(prefix, { prefix, bytes, used: 0, uncounted });
    this.#measureLengths();
    return uncounted;
  }

  /** The store's quota is reset to the default instead. */
  remove(prefix: BinaryKey): void {
    if (prefix === '') this.#storeBytes = replicatedLimits.quotaBytes;
    else if (this.#prefixes.delete(prefix)) this.#measureLengths();
  }

  /** Whether the count of this prefix continues at `start`. */
  counts(prefix: BinaryKey, start: BinaryKey): boolean {
    return this.#prefixes.get(prefix)?.uncounted?.start === start;
  }

  /**
   * @param records the next uncounted records
   * @param all whether they are the last
   */
  count(prefix: BinaryKey, records: readonly KeyedRecord[], all: boolean): void {
    const quota = this.#prefixes.get(prefix);
    if (quota === undefined) return;
    for (const found of records) quota.used += storedBytes(found);
    const last = records.at(-1);
    if (all || last === undefined) quota.uncounted = undefined;
    else quota.uncounted = { ...prefixRange(prefix), start: `${last.key}\0` };
  }

  #spread(key: BinaryKey, bytes: number, growths: Map<PrefixQuota, number>): void {
    for (const length of this.#lengths) {
      if (length > key.length) return;
      const quota = this.#prefixes.get(key.slice(0, length));
      if (quota === undefined || (quota.uncounted !== undefined && key >= quota.uncounted.start)) continue;
      growths.set(quota, (growths.get(quota) ?? 0) + bytes);
    }
  }

  #measureLengths(): void {
    const lengths = new Set([...this.#prefixes.keys()].map((prefix) => prefix.length));
    this.#lengths = [...lengths].sort((a, b) => a - b);
  }
}

function readUncounted(from: ByteReader, prefix: BinaryKey): KeyRange {
  return { ...prefixRange(prefix), start: from.text(replicatedLimits.keyBytes + 1) };
}
