import type * as etcd from 'etcd3';
import type { SeededRandom } from '@coterie/raft/testing';
import { withoutLateDeletions, withoutNegativeRevision, withRangeEnd, withSortOrder } from './intended.js';

/**
 * At most 12 keys: up to that size Go's sort is stable, so etcd returns ties in key order. The keys cover prefixes of
 * each other, the lowest and highest bytes, and invalid UTF-8.
 */
const keys = ['a', 'a\0', 'a/1', 'a/2', 'ab', 'b', 'b\xff', 'c', '\0', '\xff\xff'].map(bytes);
const ends = ['\0', '\0', 'a', 'a0', 'a\0', 'b', 'b', 'c', 'd', '\xff\xff\xff'].map(bytes);
const values = ['', '1', '10', '2', 'x', '\0', '\xfe\xff'].map(bytes);
const chosenLeases = ['1', '2', '3'];
const unknownLeases = ['99', '-5', '9223372036854775807'];
const depthMax = 3;

function bytes(text: string): Buffer {
  return Buffer.from(text, 'latin1');
}

/** What a program has learned from its server so far. */
export interface ServerState {
  /** The revision when the program began. Older revisions are compacted. */
  readonly base: number;
  revision: number;
  compacted: number;
  /** Lease ids that the server picked, in order. */
  readonly picked: string[];
}

/** Generates requests, valid and invalid. Equal seeds give equal requests to servers that have answered equally. */
export class Requests {
  readonly #random: SeededRandom;
  readonly #state: ServerState;

  constructor(random: SeededRandom, state: ServerState) {
    this.#random = random;
    this.#state = state;
  }

  chance(probability: number): boolean {
    return this.#random.next() < probability;
  }

  below(limit: number): number {
    return Math.floor(this.#random.next() * limit);
  }

  pick<T>(choices: readonly T[]): T {
    return choices[this.below(choices.length)]!;
  }

  range(): etcd.IRangeRequest {
    return withSortOrder({
      ...this.#interval(0.75),
      ...this.#sometimes(0.3, { limit: this.pick([1, 1, 2, 3, 20, -1]) }),
      ...this.#sometimes(0.3, { revision: this.revision() }),
      ...this.#sometimes(0.3, { sort_order: this.pick(['None', 'Ascend', 'Descend'] as const) }),
      ...this.#sometimes(0.3, { sort_target: this.pick(['Key', 'Version', 'Create', 'Mod', 'Value'] as const) }),
      ...this.#sometimes(0.1, { serializable: true }),
      ...this.#sometimes(0.15, { keys_only: true }),
      ...this.#sometimes(0.1, { count_only: true }),
      ...this.#sometimes(0.08, { min_mod_revision: this.revision() }),
      ...this.#sometimes(0.08, { max_mod_revision: this.revision() }),
      ...this.#sometimes(0.08, { min_create_revision: this.revision() }),
      ...this.#sometimes(0.08, { max_create_revision: this.revision() }),
    });
  }

  put(): etcd.IPutRequest {
    const [keepValue, keepLease] = [this.chance(0.06), this.chance(0.06)];
    return {
      key: this.#key(),
      ...this.#sometimes(keepValue ? 0.1 : 1, { value: this.pick(values) }),
      ...this.#sometimes(keepLease ? 0.1 : 0.2, { lease: this.lease() }),
      ...this.#sometimes(0.3, { prev_kv: true }),
      ...(keepValue ? { ignore_value: true } : {}),
      ...(keepLease ? { ignore_lease: true } : {}),
    };
  }

  deleteRange(): etcd.IDeleteRangeRequest {
    return { ...this.#interval(0.3), ...this.#sometimes(0.5, { prev_kv: true }) };
  }

  txn(depth = 1): etcd.ITxnRequest {
    // Around the limit of 128 operations, of which a nested transaction gets what its parent leaves.
    const size = (): number => (this.chance(0.004) ? 125 + this.below(5) : this.below(4));
    const branch = (length: number): etcd.IRequestOp[] =>
      Array.from({ length }, () => (length > 100 ? { request_range: { key: keys[0]! } } : this.#operation(depth)));
    return {
      compare: Array.from({ length: this.pick([0, 1, 1, 1, 2]) }, () => this.#compare()),
      success: withoutLateDeletions(branch(size())),
      failure: withoutLateDeletions(branch(size())),
    };
  }

  grant(): etcd.ILeaseGrantRequest {
    const TTL = this.chance(0.05) ? 9_000_000_001 : this.pick([600, 3600, 86_400]);
    return { TTL, ID: this.chance(0.3) ? '0' : this.pick(chosenLeases) };
  }

  watch(): etcd.IWatchCreateRequest {
    const start = this.revision();
    return {
      ...this.#interval(0.7),
      ...this.#sometimes(start > 0 ? 0.4 : 0, { start_revision: start }),
      ...this.#sometimes(0.4, { prev_kv: true }),
      ...this.#sometimes(0.2, {
        filters: this.pick([['Noput'], ['Nodelete'], ['Noput', 'Nodelete']] as const).slice(),
      }),
      ...this.#sometimes(0.2, { watch_id: this.pick([1, 2, 7]) }),
      ...this.#sometimes(0.1, { fragment: true }),
    };
  }

  /** Usually one in the program's history; also compacted, future, zero and negative ones. */
  revision(): number {
    const { base, revision } = this.#state;
    if (this.chance(0.06)) return this.pick([0, -1]);
    if (this.chance(0.1)) return revision + 1 + this.below(3);
    return base - 1 + this.below(revision - base + 2);
  }

  lease(): string {
    if (this.chance(0.05)) return this.pick(unknownLeases);
    return this.pick([...chosenLeases, ...this.#state.picked]);
  }

  #operation(depth: number): etcd.IRequestOp {
    if (this.chance(0.005)) return {};
    if (depth < depthMax && this.chance(0.15)) return { request_txn: this.txn(depth + 1) };
    if (this.chance(0.45)) return { request_range: withoutNegativeRevision(this.range()) };
    return this.chance(0.7) ? { request_put: this.put() } : { request_delete_range: withRangeEnd(this.deleteRange()) };
  }

  #compare(): etcd.ICompare {
    const result = this.pick(['Equal', 'Greater', 'Less', 'NotEqual'] as const);
    const revision = this.chance(0.4) ? 0 : this.revision();
    // The order of ids that a server picks is its own, so only zero is compared by size.
    const lease = result === 'Greater' || result === 'Less' || this.chance(0.4) ? '0' : this.lease();
    const operands = [
      { target: 'Version', version: this.below(4) - (this.chance(0.05) ? 1 : 0) },
      { target: 'Create', create_revision: revision },
      { target: 'Mod', mod_revision: revision },
      { target: 'Value', value: this.pick(values) },
      { target: 'Lease', lease },
    ] as const;
    // An operand that does not match the target counts as zero.
    const mismatch = this.#sometimes(0.05, { target: this.pick(operands).target });
    return { ...this.#interval(0.25), result, ...this.pick(operands), ...mismatch };
  }

  #key(): Buffer {
    return this.chance(0.01) ? Buffer.alloc(0) : this.pick(keys);
  }

  #interval(withEnd: number): { key: Buffer; range_end?: Buffer } {
    if (this.chance(withEnd / 3)) return { key: bytes('\0'), range_end: bytes('\0') };
    return { key: this.#key(), ...this.#sometimes(withEnd, { range_end: this.pick(ends) }) };
  }

  #sometimes<T extends object>(probability: number, fields: T): Partial<T> {
    return this.chance(probability) ? fields : {};
  }
}
