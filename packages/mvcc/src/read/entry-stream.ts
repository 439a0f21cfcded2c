import { CoterieError, hasCode } from '@coterie/errors';
import type { EngineStream, IterateRequest } from '@coterie/kv';
import type { KeyRange, RawEntry } from '@coterie/kv/commands';
import { behind, type KeyedRecord, type StoreView } from '@coterie/store';
import { rawEntry } from '../apply/txn/record.js';

const pageBytes = 256 * 1024;

/** Opens views for streams, and limits how many of them hold one. */
export interface StreamHost {
  /** @throws CoterieError ERR_CLOSED once reads have stopped */
  checkOpen(): void;
  /** Opens the state at a revision, by default the current one. */
  open(revision: number | undefined): Promise<StoreView>;
  /** A call of `next` has begun. */
  active(stream: EntryStream): void;
  /** The stream holds a view between pages. The host may release it. */
  idle(stream: EntryStream): void;
  /** The stream has ended, for any reason. */
  ended(stream: EntryStream): void;
}

/**
 * Streams the entries of a range at one revision, one page per call.
 *
 * Between calls it holds a view, which protects its data from compaction. A reader may never call again, so the view
 * can be released. The next call then opens the same revision from history and resumes after the last key.
 */
export class EntryStream implements EngineStream<RawEntry> {
  readonly #reverse: boolean;
  readonly #host: StreamHost;
  /** The part of the range that is not read yet. */
  #rest: KeyRange;
  #view: Promise<StoreView> | undefined;
  /** The revision of the released view. */
  #revision: Promise<number> | undefined;
  #pages: AsyncIterableIterator<readonly KeyedRecord[]> | undefined;
  #ended = false;
  /** Why the source stopped before the last key. */
  #failure: Error | undefined;
  #busy = false;
  #finish: (() => void) | undefined;

  constructor({ range, reverse, revision }: IterateRequest, host: StreamHost) {
    this.#rest = range;
    this.#reverse = reverse;
    this.#host = host;
    this.#view = host.open(revision);
    // The first `next` reports a failure. Without such a call, it must not become an unhandled rejection.
    this.#view.catch(() => undefined);
  }

  async next(): Promise<readonly RawEntry[] | undefined> {
    if (this.#busy) {
      throw new CoterieError('ERR_INVALID_ARGUMENT', { message: 'one call of next at a time', argument: 'next' });
    }
    if (this.#failure !== undefined) throw this.#failure;
    if (this.#ended) return undefined;
    this.#host.checkOpen();
    this.#busy = true;
    this.#host.active(this);
    const closed = new Promise<undefined>((resolve, reject) => {
      this.#finish = () => (this.#failure === undefined ? resolve(undefined) : reject(this.#failure));
    });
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

  /** Ends the stream from the source's side. The pending call of `next` and all later ones reject. */
  fail(error: Error): void {
    if (!this.#ended) this.#failure = error;
    this.close();
  }

  close(): void {
    if (this.#ended) return;
    this.#ended = true;
    this.#finish?.();
    this.#host.ended(this);
    this.#view?.then((view) => view.close()).catch(() => undefined);
  }

  /** Releases the view of an idle stream. */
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

  /** The store may evict a long-lived view to free memory. The stream then resumes from history. */
  async #nextPage(): Promise<readonly RawEntry[] | undefined> {
    try {
      return await this.#page();
    } catch (error) {
      if (!hasCode(error, 'ERR_OVERLOADED') || this.#ended) throw error;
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
