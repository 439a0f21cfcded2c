import { type FrozenPart, joinPages, type Page, toPages } from '@coterie/store';

/** The limits of one step, which takes about a millisecond. */
const stepPages = 16;
const stepBytes = 128 * 1024;

/** All leases at one moment. Their pages are encoded in slices while the table keeps changing. */
export class FrozenLeases implements FrozenPart {
  readonly #pages: Page[];
  /** The next one is last. */
  readonly #waiting: (() => Page)[];

  constructor(head: Uint8Array, pages: readonly (() => Page)[]) {
    this.#pages = [...toPages(head)];
    this.#waiting = pages.toReversed();
  }

  /** Stops the encoding, whose result must not be used. */
  abandon(): void {
    this.#waiting.length = 0;
  }

  step(): boolean {
    for (let work = 0; work < 1 && this.#waiting.length > 0;) {
      const page = this.#waiting.pop()!();
      this.#pages.push(page);
      work += 1 / stepPages + (page.patch?.length ?? 0) / stepBytes;
    }
    return this.#waiting.length === 0;
  }

  pages(): readonly Page[] {
    while (!this.step());
    return this.#pages;
  }

  finish(): Uint8Array {
    return joinPages(this.pages());
  }
}
