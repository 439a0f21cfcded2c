import { invariant } from '@coterie/errors';
import type { BinaryKey, KeyRange } from '@coterie/kv/commands';
import { nextTurn, type Defer } from '../completion.js';
import { behind } from '../images/deleted-runs.js';
import type { Layers } from '../memory/layers.js';
import { mergeOrdered } from '../memory/memtable-stack.js';
import type { KeyedRecord, KeyRecord, PageSize, StoreView, ViewRange } from '../types.js';
import type { Candidate, LaterChanges } from './later-changes.js';
import { pageRecordBytes } from './live-view.js';
import type { PageQueue } from './page-queue.js';

/** A key that existed at the view's revision: with its newest record, or alone if it was deleted since. */
type Member = KeyedRecord | BinaryKey;

/** The most deleted keys that one search of the history returns. */
const deletedKeysMax = 1024;
/** Changes that one page reads at once. More would fill the thread pool. */
const concurrentReads = 16;
const countPageBytes = 256 * 1024;
const noCandidates: ReadonlyMap<BinaryKey, Candidate> = new Map();

/** The state at an earlier revision: a later view, and the history for those of its keys that have changed. */
export class PastView implements StoreView {
  constructor(
    readonly revision: number,
    private readonly later: StoreView,
    private readonly changes: LaterChanges,
    private readonly layers: Pick<Layers, 'peek'>,
    private readonly pageQueue: PageQueue,
    private readonly defer: Defer,
  ) {}

  async get(key: BinaryKey): Promise<KeyRecord | undefined> {
    const { changes, later } = this;
    changes.check();
    const known = this.layers.peek(key);
    const newest = known === 'on-disk' ? await later.get(key) : known;
    if (this.#isCurrent(newest)) return newest;
    const cached = changes.cached(key);
    if (cached !== undefined) return cached;
    const candidate = (await changes.locate([key])).get(key);
    const replaced = candidate && (await changes.replaced(candidate));
    // `peek` may have seen a change that is newer than this view's history.
    const record = replaced ?? (known === 'on-disk' ? undefined : await later.get(key));
    return this.#isCurrent(record) ? record : undefined;
  }

  async *scan(what: ViewRange & PageSize): AsyncGenerator<readonly KeyedRecord[], undefined, undefined> {
    const pages = this.#pages(what);
    const next = (): Promise<IteratorResult<readonly KeyedRecord[], void>> => pages.next();
    try {
      for (;;) {
        // Indexing takes long, so a page that needs it must not hold a place that other scans wait for.
        const page = await (this.changes.indexed ? this.pageQueue.run(next) : next());
        if (page.done) return;
        if (page.value.length > 0) yield page.value;
      }
    } finally {
      await pages.return();
    }
  }

  /** Yields an empty page for keys that were all created later, so that each step is short. */
  async *#pages(what: ViewRange & PageSize): AsyncGenerator<readonly KeyedRecord[], void> {
    const { range, reverse, cached = false, pageBytes, pageRecords } = what;
    const valuesThrough = Math.min(what.valuesThrough ?? Infinity, this.revision);
    for await (const batch of this.#members({ range, reverse, pageBytes, pageRecords, cached, valuesThrough })) {
      if (batch.length === 0) yield [];
      const members = batch.map((member) => this.#withCachedRecord(member));
      const changed = members.filter((member) => !this.#isResolved(member));
      const candidates = changed.length === 0 ? noCandidates : await this.changes.locate(changed.map(keyOf));
      while (members.length > 0) {
        const page = members.splice(0, pageLength(members, candidates, what));
        yield await this.#records(page, candidates);
        await nextTurn(this.defer);
        this.changes.check();
      }
    }
  }

  async count(range: KeyRange, check?: () => void): Promise<number> {
    let total = 0;
    for await (const { length } of this.#members({ range, reverse: false, pageBytes: countPageBytes })) {
      check?.();
      total += length;
    }
    return total;
  }

  close(): Promise<void> {
    return this.later.close();
  }

  /** Whether a record that has not been replaced until after the revision was already written then. */
  #isCurrent(record: KeyRecord | undefined): boolean {
    return record !== undefined && record.modRevision <= this.revision;
  }

  #isResolved(member: Member): boolean {
    return typeof member !== 'string' && this.#isCurrent(member.record);
  }

  #withCachedRecord(member: Member): Member {
    if (this.#isResolved(member)) return member;
    const record = this.changes.cached(keyOf(member));
    return record === undefined ? member : { key: keyOf(member), record };
  }

  /** The keys that existed at the revision, in batches. No old value is read for them. */
  async *#members(what: ViewRange & PageSize): AsyncGenerator<readonly Member[], void> {
    let rest = what.range;
    for await (const page of this.later.scan(what)) {
      const { key } = page.at(-1)!;
      const existed = page.filter(({ record }) => record.createRevision <= this.revision);
      yield* this.#withDeleted(existed, what.reverse ? { ...rest, start: key } : { ...rest, end: `${key}\0` }, what);
      rest = behind(rest, key, what.reverse);
    }
    yield* this.#withDeleted([], rest, what);
  }

  /** Merges the live keys of a range with its deleted ones, which may fill many batches. */
  async *#withDeleted(
    live: readonly KeyedRecord[],
    range: KeyRange,
    { reverse, pageRecords = Infinity }: ViewRange & PageSize,
  ): AsyncGenerator<readonly Member[], void> {
    const limit = Math.min(pageRecords, deletedKeysMax);
    for (let [left, rest] = [live, range]; ;) {
      const deleted = await this.changes.deleted(rest, reverse, limit);
      const last = deleted.length < limit ? undefined : deleted.at(-1);
      const batch = last === undefined ? left : left.filter(({ key }) => (reverse ? key >= last : key <= last));
      yield deleted.length === 0 ? batch : [...mergeOrdered<Member>(batch.values(), deleted.values(), reverse)];
      if (last === undefined) return;
      [left, rest] = [left.slice(batch.length), behind(rest, last, reverse)];
      await nextTurn(this.defer);
    }
  }

  async #records(page: readonly Member[], candidates: ReadonlyMap<BinaryKey, Candidate>): Promise<KeyedRecord[]> {
    const { changes } = this;
    const records = new Map<BinaryKey, KeyRecord | undefined>();
    const uncached = candidates.size === 0 ? [] : page.flatMap((member) => candidates.get(keyOf(member)) ?? []);
    this.pageQueue.lastReads = uncached.length;
    const read = async (each: Candidate): Promise<unknown> => records.set(each.key, await changes.replaced(each));
    while (uncached.length > 0) await Promise.all(uncached.splice(0, concurrentReads).map(read));
    return page.map((member) => {
      if (this.#isResolved(member)) return member as KeyedRecord;
      const [key, record] = [keyOf(member), records.get(keyOf(member))];
      invariant(record !== undefined && this.#isCurrent(record), 'the history has every replaced version');
      return { key, record };
    });
  }
}

/** How many of the members fill a page. */
function pageLength(
  members: readonly Member[],
  candidates: ReadonlyMap<BinaryKey, Candidate>,
  { pageBytes, pageRecords = Infinity }: PageSize,
): number {
  let length = 0;
  let bytes = 0;
  do {
    const member = members[length++]!;
    bytes += candidates.get(keyOf(member))?.place.bytes ?? sizeOf(member);
  } while (length < members.length && bytes < pageBytes && length < pageRecords);
  return length;
}

function keyOf(member: Member): BinaryKey {
  return typeof member === 'string' ? member : member.key;
}

function sizeOf(member: Member): number {
  return typeof member === 'string' ? 0 : pageRecordBytes + member.key.length + member.record.value.length;
}
