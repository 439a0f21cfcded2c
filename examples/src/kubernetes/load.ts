import type { Kv } from 'coterie';

/** Puts at a fixed rate, however long each one takes. */
export class Load {
  readonly #kv: Kv;
  readonly #prefix = `load/${Date.now()}/`;
  readonly #timer: NodeJS.Timeout;
  readonly #pending = new Set<Promise<void>>();
  readonly #failures: string[] = [];
  #started = 0;
  #slowestMs = 0;

  constructor(kv: Kv, perSecond: number) {
    this.#kv = kv;
    const begunMs = performance.now();
    this.#timer = setInterval(() => {
      while (this.#started < ((performance.now() - begunMs) * perSecond) / 1000) {
        const put = this.#put(this.#started++).then(() => void this.#pending.delete(put));
        this.#pending.add(put);
      }
    }, 10).unref();
  }

  /**
   * Stops, and checks that every put succeeded and is stored.
   *
   * @returns a summary
   */
  async finish(): Promise<string> {
    clearInterval(this.#timer);
    await Promise.all(this.#pending);
    const [first] = this.#failures;
    if (first !== undefined) throw new Error(`${this.#failures.length} of ${this.#started} puts failed: ${first}`);
    const { count: stored } = await this.#kv.range({ prefix: this.#prefix }, { countOnly: true });
    if (stored !== this.#started) throw new Error(`only ${stored} of ${this.#started} puts are stored`);
    return `${this.#started} puts, 0 failed, slowest ${this.#slowestMs.toFixed(0)} ms`;
  }

  async #put(serial: number): Promise<void> {
    const begunMs = performance.now();
    try {
      await this.#kv.put(`${this.#prefix}${serial}`, 'x'.repeat(256));
    } catch (error) {
      this.#failures.push(String(error));
    }
    this.#slowestMs = Math.max(this.#slowestMs, performance.now() - begunMs);
  }
}
