import type { RawBatch, RawEvent, WatchRequest } from '@coterie/kv';
import { disjointRanges, type KeyRange } from '@coterie/kv/commands';
import type { KeyedRecord, StoreView } from '@coterie/store';
import { rawEntry } from '../apply/txn/record.js';

const pageBytes = 256 * 1024;

/** Shares one view among the watches that start at the same revision: a store has few views, and many watches. */
export class SharedViews {
  readonly #open: () => StoreView;
  #last: { readonly view: StoreView; users: number } | undefined;

  constructor(open: () => StoreView) {
    this.#open = open;
  }

  /** Returns a view of the current revision. Its last user closes it. */
  at(revision: number): StoreView {
    let shared = this.#last;
    if (shared?.view.revision !== revision || shared.users === 0) {
      this.#last = shared = { view: this.#open(), users: 0 };
    }
    const { view } = shared;
    shared.users++;
    return {
      revision: view.revision,
      get: (key) => view.get(key),
      scan: (what) => view.scan(what),
      close: async () => (--shared.users === 0 ? view.close() : undefined),
    };
  }

  /** A snapshot replaced the state: the next view is one of the new store. */
  reset(): void {
    this.#last = undefined;
  }
}

/** The state of one revision, read page by page as the consumer of a watch asks for it. */
export class InitialState {
  readonly #view: StoreView;
  readonly #ranges: KeyRange[];
  #pages: AsyncIterableIterator<readonly KeyedRecord[]> | undefined;
  #closed = false;

  constructor(view: StoreView, ranges: readonly KeyRange[]) {
    this.#view = view;
    this.#ranges = [...disjointRanges(ranges)];
  }

  get revision(): number {
    return this.#view.revision;
  }

  /** The next page as an 'initial' batch, or 'synced' at the end. With `only: 'delete'` there are no pages. */
  async page(request: WatchRequest): Promise<RawBatch> {
    const { revision } = this.#view;
    while (request.only !== 'delete') {
      const records = await this.#records();
      if (records === undefined) break;
      const events = records.map(({ key, record }): RawEvent => ({ type: 'put', entry: rawEntry(key, record) }));
      if (events.length > 0) return { kind: 'initial', revision, events };
    }
    this.close();
    return { kind: 'synced', revision, events: [] };
  }

  close(): void {
    if (this.#closed) return;
    this.#closed = true;
    // Other watches may keep the view open, and it would keep this scan and its last page.
    this.#pages?.return?.().catch(() => undefined);
    // Nothing can be done about a failure to release the view's snapshot.
    this.#view.close().catch(() => undefined);
  }

  async #records(): Promise<readonly KeyedRecord[] | undefined> {
    for (;;) {
      if (this.#pages === undefined) {
        const range = this.#ranges.shift();
        if (range === undefined || this.#closed) return undefined;
        this.#pages = this.#view.scan({ range, reverse: false, pageBytes });
      }
      const page = await this.#pages.next();
      if (page.done !== true) return page.value;
      this.#pages = undefined;
    }
  }
}
