import { type FrozenPart, joinPages, type Page, toPages } from '@coterie/store';
import type { PagePart } from './frozen-keys.js';

/** The limits of one step, which takes about a millisecond. */
const stepPages = 16;
const stepBytes = 128 * 1024;

/** All leases at one moment. Their pages are encoded in slices while the table keeps changing. */
export class FrozenLeases implements FrozenPart {
  readonly #pages: Page[];
  /** In reverse order: the next page to encode is the last element. */
  readonly #waiting: (PagePart | (() => readonly PagePart[]))[];

  constructor(head: Uint8Array, pages: readonly (() => readonly PagePart[])[]) {
    this.#pages = [...toPages(head)];
    this.#waiting = pages.toReversed();
  }

  /** Stops the encoding, whose result must not be used. */
  abandon(): void {
    this.#waiting.length = 0;
  }

  step(): boolean {
    for (let work = 0; work < 1 && this.#waiting.length > 0;) {
      const next = this.#waiting.pop()!;
      const result = typeof next === 'function' ? next() : next;
      if ('base' in result) this.#pages.push(result);
      else this.#waiting.push(...result.toReversed());
      work += 'base' in result ? (result.patch?.length ?? 0) / stepBytes : 1 / stepPages;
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
