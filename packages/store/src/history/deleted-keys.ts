import type { BinaryKey, KeyRange } from '@coterie/kv/commands';
import { partitionPoint } from './change-run.js';

/** A key that existed from revision `created` until just before revision `deleted`. */
interface Lifetime {
  readonly key: BinaryKey;
  readonly created: number;
  readonly deleted: number;
}

/** Neighboring deleted keys, from `first` to `last`, and the earliest revision at which one of them existed. */
interface Span {
  readonly first: BinaryKey;
  readonly last: BinaryKey;
  readonly created: number;
}

/** A search sorts the new keys in first if there are more than this. */
const unsortedMax = 256;
/** The most spans in a summary. */
const spansMax = 64;
const spanBytes = 100;

/** The keys that some changes deleted, in key order. They are packed, because a queue deletes as many as it creates. */
export class DeletedKeys {
  #keys = '';
  #ends = new Uint32Array(0);
  /** `created` and `deleted` of each packed key. */
  #revisions = new Float64Array(0);
  #unsorted: Lifetime[] = [];
  /** Only in a summary, which has no keys. */
  #spans: readonly Span[] = [];

  /** The memory of the packed keys or the spans. */
  get bytes(): number {
    const spans = this.#spans.reduce((sum, { first, last }) => sum + spanBytes + first.length + last.length, 0);
    return spans + this.#keys.length + this.#ends.byteLength + this.#revisions.byteLength;
  }

  /** Replaces packed keys with spans, which still answer the searches that do not touch them. */
  summary(): DeletedKeys {
    const count = this.#ends.length;
    if (count <= spansMax) return this;
    const keys = Array.from(this.#ends, (_, at) => this.#key(at));
    // Neighbors with a short common prefix belong to different uses, and other ranges lie between them.
    const shared = keys.map((key, at) => (at === 0 ? -1 : commonPrefixLength(keys[at - 1]!, key)));
    const starts = [...keys.keys()].sort((a, b) => shared[a]! - shared[b]!).slice(0, spansMax);
    // A slice of a string would keep all keys in memory.
    const copy = (at: number): BinaryKey => Buffer.from(keys[at]!, 'latin1').toString('latin1');
    const summary = new DeletedKeys();
    summary.#spans = starts
      .sort((a, b) => a - b)
      .map((from, at) => {
        const to = starts[at + 1] ?? count;
        let created = Infinity;
        for (let each = from; each < to; each++) created = Math.min(created, this.#revisions[2 * each]!);
        return { first: copy(from), last: copy(to - 1), created };
      });
    return summary;
  }

  add(lifetime: Lifetime): void {
    this.#unsorted.push(lifetime);
  }

  pack(): void {
    const all = Array.from(this.#ends, (_, at) => this.#lifetime(at)).concat(this.#unsorted);
    all.sort((a, b) => (a.key < b.key ? -1 : Number(a.key > b.key)));
    let end = 0;
    this.#keys = all.map(({ key }) => key).join('');
    this.#ends = Uint32Array.from(all.map(({ key }) => (end += key.length)));
    this.#revisions = new Float64Array(2 * all.length);
    for (const [at, { created, deleted }] of all.entries()) this.#revisions.set([created, deleted], 2 * at);
    this.#unsorted = [];
  }

  /**
   * The first `limit` keys of a range that existed at a revision, and possibly some later ones, in any order.
   *
   * @returns undefined if this is a summary, and there may be some
   */
  aliveAt(revision: number, { start, end }: KeyRange, reverse: boolean, limit: number): BinaryKey[] | undefined {
    for (const { first, last, created } of this.#spans)
      if (created <= revision && last >= start && (end === undefined || first < end)) return undefined;
    if (this.#unsorted.length > unsortedMax) this.pack();
    const found: BinaryKey[] = [];
    const count = this.#ends.length;
    const low = partitionPoint(0, count, (at) => this.#key(at) < start);
    const high = end === undefined ? count : partitionPoint(low, count, (at) => this.#key(at) < end);
    for (let step = 0; step < high - low && found.length < limit; step++) {
      const at = reverse ? high - 1 - step : low + step;
      if (this.#revisions[2 * at]! <= revision && revision < this.#revisions[2 * at + 1]!) found.push(this.#key(at));
    }
    for (const { key, created, deleted } of this.#unsorted)
      if (created <= revision && revision < deleted && key >= start && (end === undefined || key < end))
        found.push(key);
    return found;
  }

  #key(at: number): BinaryKey {
    return this.#keys.slice(at === 0 ? 0 : this.#ends[at - 1], this.#ends[at]);
  }

  #lifetime(at: number): Lifetime {
    return { key: this.#key(at), created: this.#revisions[2 * at]!, deleted: this.#revisions[2 * at + 1]! };
  }
}

function commonPrefixLength(a: BinaryKey, b: BinaryKey): number {
  let length = 0;
  while (length < a.length && a.charCodeAt(length) === b.charCodeAt(length)) length++;
  return length;
}
