import { type BinaryKey, compareKeys, type KeyRange, replicatedLimits } from '@coterie/kv/commands';
import { type KeyEvent, type KeyedRecord, type KeyRecord, OrderedIndex, type RevisionEvents } from '@coterie/store';
import { Refused, tooLarge, type TxnState } from './execution.js';
import { entryBytes } from './record.js';

/**
 * The uncommitted changes of one transaction. Only its own reads see them.
 *
 * A transaction changes each key at most once, so the revision's events are the changes in their order. The proposer
 * checks that too; a second change that gets here is ERR_DUPLICATE_KEY.
 */
export class WriteSet {
  readonly #state: TxnState;
  readonly #changes = new Map<BinaryKey, KeyEvent>();
  /** The changed keys in order, from the first scan that needs them. Most transactions have none. */
  #ordered: OrderedIndex | undefined;
  #bytes = 0;

  constructor(state: TxnState) {
    this.#state = state;
  }

  get size(): number {
    return this.#changes.size;
  }

  get changed(): boolean {
    return this.#changes.size > 0;
  }

  /** The revision that a read reports: the new one once something has changed, as in etcd. */
  get revision(): number {
    return this.#state.revision + (this.changed ? 1 : 0);
  }

  lookup(key: BinaryKey): KeyRecord | undefined {
    const change = this.#changes.get(key);
    return change === undefined ? this.#state.lookup(key) : change.after;
  }

  scan(range: KeyRange, limit: number): readonly KeyedRecord[] {
    const own: KeyedRecord[] = [];
    let [created, deleted] = [0, 0];
    for (const key of this.#changedIn(range)) {
      const { before, after } = this.#changes.get(key)!;
      if (before === undefined) created++;
      if (after === undefined) deleted++;
      else if (own.push({ key, record: after }) === limit) break;
    }
    const stored = this.#state.scan(range, limit + deleted);
    this.#state.countVisits?.(stored.length + created);
    if (own.length + deleted === 0) return stored;
    const merged = stored.filter(({ key }) => !this.#changes.has(key)).concat(own);
    merged.sort((a, b) => compareKeys(a.key, b.key));
    return merged.length > limit ? merged.slice(0, limit) : merged;
  }

  put(key: BinaryKey, after: KeyRecord, before: KeyRecord | undefined): void {
    this.#add({ key, after, before });
  }

  /**
   * Deletes live keys.
   *
   * @throws Refused ERR_DUPLICATE_KEY if this transaction has put one of them
   */
  delete(found: readonly KeyedRecord[]): void {
    for (const { key, record } of found) this.#add({ key, after: undefined, before: record });
  }

  finish(): RevisionEvents | undefined {
    if (!this.changed) return undefined;
    return { revision: this.#state.revision + 1, events: [...this.#changes.values()] };
  }

  #changedIn({ start, end }: KeyRange): Iterable<BinaryKey> {
    if (this.#ordered === undefined && this.changed) {
      this.#ordered = new OrderedIndex();
      for (const key of this.#changes.keys()) this.#ordered.add(key);
    }
    return this.#ordered?.ascending(start, end) ?? [];
  }

  #add(event: KeyEvent): void {
    if (this.#changes.has(event.key)) throw new Refused({ kind: 'refused', code: 'ERR_DUPLICATE_KEY' });
    this.#changes.set(event.key, event);
    this.#ordered?.add(event.key);
    if (this.#changes.size > replicatedLimits.changesPerRevision) throw tooLarge(replicatedLimits.changesPerRevision);
    this.#bytes += eventBytes(event);
    if (this.#bytes > replicatedLimits.revisionBytes) throw tooLarge(replicatedLimits.revisionBytes);
  }
}

/** The size of an event: its key with the old and the new version. */
export function eventBytes(event: KeyEvent): number {
  const after = event.after === undefined ? 0 : entryBytes(event.key, event.after);
  return after + (event.before === undefined ? 0 : entryBytes(event.key, event.before));
}
