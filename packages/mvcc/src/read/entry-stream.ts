import { CoterieError } from '@coterie/errors';
import type { EngineStream, IterateRequest } from '@coterie/kv';
import type { KeyRange, RawEntry } from '@coterie/kv/commands';
import { behind, type KeyedRecord, type StoreView } from '@coterie/store';
import { rawEntry } from '../apply/txn/record.js';

const pageBytes = 256 * 1024;

/** Whose state a stream reads, and who says how many streams may hold it. */
export interface StreamHost {
  /** Nothing is read any more. */
  closed(): boolean;
  /** The state at a revision; undefined: now. */
  open(revision: number | undefined): Promise<StoreView>;
  /** A call of `next` has begun. */
  active(stream: EntryStream): void;
  /** It holds a view, and nobody waits for a page of it. The host may let it go. */
  idle(stream: EntryStream): void;
  /** It has ended in whatever way. */
  ended(stream: EntryStream): void;
}

/**
 * All entries of a range at one revision, a page a call.
 *
 * Between two calls it stands on a view, which keeps what it reads from being compacted. Whoever wanted only the first
 * entry may never call again, so the view can be taken from it: the next call opens one at the same revision, from
 * history, and goes on behind the last key.
 */
export class EntryStream implements EngineStream<RawEntry> {
  readonly #reverse: boolean;
  readonly #host: StreamHost;
  /** What no page has had yet. */
  #rest: KeyRange;
  #view: Promise<StoreView> | undefined;
  /** Of the view that was let go. */
  #revision: Promise<number> | undefined;
  #pages: AsyncIterableIterator<readonly KeyedRecord[]> | undefined;
  #ended = false;
  #busy = false;
  #finish: (() => void) | undefined;

  constructor({ range, reverse, revision }: IterateRequest, host: StreamHost) {
    this.#rest = range;
    this.#reverse = reverse;
    this.#host = host;
    this.#view = host.open(revision);
    // Whoever asks for the first page hears of a failure; one that nobody asked for is not an unhandled rejection.
    this.#view.catch(() => undefined);
  }

  async next(): Promise<readonly RawEntry[] | undefined> {
    if (this.#busy) {
      throw new CoterieError('ERR_INVALID_ARGUMENT', { message: 'one call of next at a time', argument: 'next' });
    }
    if (this.#ended || this.#host.closed()) return undefined;
    this.#busy = true;
    this.#host.active(this);
    const closed = new Promise<undefined>((resolve) => (this.#finish = () => resolve(undefined)));
    try {
      return await Promise.race([this.#nextPage(), closed]);
    } catch (error) {
      this.close();
      throw error;
    } finally {
      this.#busy = false;
      if (!this.#ended) this.#host.idle(this);
    }
  }

  close(): void {
    if (this.#ended) return;
    this.#ended = true;
    this.#finish?.();
    this.#host.ended(this);
    this.#view?.then((view) => view.close()).catch(() => undefined);
  }

  /** Gives back what a stream that stands holds. */
  releaseView(): void {
    const view = this.#view;
    if (view === undefined) return;
    this.#view = undefined;
    this.#pages = undefined;
    this.#revision = view.then(({ revision }) => revision);
    this.#revision.catch(() => undefined);
    view.then((held) => held.close()).catch(() => undefined);
  }

  #opened(): Promise<StoreView> {
    this.#view ??= this.#revision!.then((revision) => this.#host.open(revision));
    return this.#view;
  }

  /** The store may need the memory of a view that was open for long: its revision is in history as well. */
  async #nextPage(): Promise<readonly RawEntry[] | undefined> {
    try {
      return await this.#page();
    } catch (error) {
      if (!(error instanceof CoterieError) || error.code !== 'ERR_OVERLOADED' || this.#ended) throw error;
      this.releaseView();
      return this.#page();
    }
  }

  async #page(): Promise<readonly RawEntry[] | undefined> {
    this.#pages ??= (await this.#opened()).scan({ range: this.#rest, reverse: this.#reverse, pageBytes });
    for (;;) {
      const page = await this.#pages.next();
      if (this.#ended) return undefined;
      if (page.done === true) {
        this.close();
        return undefined;
      }
      const last = page.value.at(-1);
      if (last === undefined) continue;
      this.#rest = behind(this.#rest, last.key, this.#reverse);
      return page.value.map(({ key, record }) => rawEntry(key, record));
    }
  }
}
