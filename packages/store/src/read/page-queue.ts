/** The work of a page besides reading changes, and the most work in progress. Reading one change counts as 1. */
const pageWork = 20;
const workMax = 320;
const pagesMin = 3;

/**
 * Limits the pages of old ranges that are read at once: 16 while their records are cached, and down to 3 while they are
 * not. With more, each takes so long that its temporary objects survive into V8's old generation, which grows by tens
 * of megabytes before it is collected.
 */
export class PageQueue {
  /** How many changes the last page read. The next ones probably read as many. */
  lastReads = 0;
  readonly #waiting: (() => void)[] = [];
  #running = 0;

  async run<T>(readPage: () => Promise<T>): Promise<T> {
    await new Promise<void>((start) => {
      this.#waiting.push(start);
      this.#admit();
    });
    try {
      return await readPage();
    } finally {
      this.#running--;
      this.#admit();
    }
  }

  #admit(): void {
    const pagesMax = Math.max(pagesMin, workMax / (pageWork + this.lastReads));
    for (; this.#running < pagesMax && this.#waiting.length > 0; this.#running++) this.#waiting.shift()!();
  }
}
