import type { BinaryKey, KeyRange } from '@coterie/kv/commands';
import { partitionPoint } from './change-run.js';

/** A key that existed from revision `created` until just before revision `deleted`. */
interface Lifetime {
  readonly key: BinaryKey;
  readonly created: number;
  readonly deleted: number;
}

/** A search sorts the new keys in first if there are more than this. */
const unsortedMax = 256;

/** The keys that some changes deleted, in key order. They are packed, because a queue deletes as many as it creates. */
export class DeletedKeys {
  #keys = '';
  #ends = new Uint32Array(0);
  /** `created` and `deleted` of each packed key. */
  #revisions = new Float64Array(0);
  #unsorted: Lifetime[] = [];

  /** The memory of the packed keys. */
  get bytes(): number {
    return this.#keys.length + this.#ends.byteLength + this.#revisions.byteLength;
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

  /** The first `limit` keys of a range that existed at a revision, and possibly some later ones, in any order. */
  aliveAt(revision: number, { start, end }: KeyRange, reverse: boolean, limit: number): BinaryKey[] {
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
