import type { OrderedCursor, OrderedEntry, OrderedRange } from './ordered-store.js';

/**
 * One page of a range as LevelDB reads it: over a block that is damaged it goes on behind it, without its records, and
 * says so only where the range ends, or when it is asked.
 */
export interface PageReader {
  /** Called once. An empty page is the end of the range. */
  read(): Promise<readonly OrderedEntry[]>;
  /** Called behind `read`. Rejects when that has left out anything. */
  check(): Promise<void>;
  close(): void;
}

type Attempt = (read: () => Promise<readonly OrderedEntry[]>) => Promise<readonly OrderedEntry[]>;

/**
 * A walk whose pages are whole or an error: of each page it is asked whether anything was left out, before anybody sees
 * it. A range that lacks keys looks like any other, to an application as well as to apply.
 */
export class CheckedCursor implements OrderedCursor {
  readonly #open: (rest: OrderedRange) => PageReader;
  readonly #attempt: Attempt;
  #rest: OrderedRange;

  /**
   * @param open begins to read the rest of a range; it may throw
   * @param attempt may read a page again that ended in an error
   */
  constructor(range: OrderedRange, open: (rest: OrderedRange) => PageReader, attempt: Attempt = (read) => read()) {
    this.#rest = range;
    this.#open = open;
    this.#attempt = attempt;
  }

  next(done: (error: Error | undefined, page: readonly OrderedEntry[]) => void): void {
    this.#attempt(() => this.#next()).then(
      (page) => done(undefined, page),
      (error: unknown) => done(error as Error, []),
    );
  }

  close(): void {
    // Nothing stays open between two pages.
  }

  async #next(): Promise<readonly OrderedEntry[]> {
    const reader = this.#open(this.#rest);
    try {
      const page = await reader.read();
      await reader.check();
      const last = page.at(-1)?.[0];
      if (last !== undefined)
        this.#rest = this.#rest.reverse ? { ...this.#rest, end: last } : { ...this.#rest, start: `${last}\0` };
      return page;
    } finally {
      reader.close();
    }
  }
}
