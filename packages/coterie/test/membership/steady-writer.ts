import type { Kv } from 'coterie';
import { expect } from 'vitest';
import { until } from '@coterie/test-support/until';

const prefix = 'steady/';

/** Puts new keys at a fixed rate, without waiting for earlier puts and without retries. */
export class SteadyWriter implements Disposable {
  readonly #kv: Kv;
  readonly #timer: NodeJS.Timeout;
  readonly #puts: Promise<unknown>[] = [];
  readonly #revisions = new Map<string, number>();
  readonly #failures: string[] = [];

  constructor(kv: Kv, perSecond: number) {
    this.#kv = kv;
    const startMs = performance.now();
    this.#timer = setInterval(() => {
      const due = ((performance.now() - startMs) * perSecond) / 1_000;
      while (this.#puts.length < due) this.#puts.push(this.#put(`${prefix}${this.#puts.length}`));
    }, 10);
  }

  async #put(key: string): Promise<void> {
    try {
      this.#revisions.set(key, (await this.#kv.put(key, key)).revision);
    } catch (error) {
      this.#failures.push(`${key}: ${String(error)}`);
    }
  }

  /** Waits until this many more puts are acknowledged. */
  async progress(puts: number): Promise<void> {
    const target = this.#revisions.size + puts;
    await until('more puts', async () => this.#revisions.size >= target || this.#failures.length > 0 || undefined);
    expect(this.#failures.slice(0, 5)).toEqual([]);
  }

  /** Stops, and checks that every put succeeded and was applied exactly once. @returns their number */
  async verify(): Promise<number> {
    clearInterval(this.#timer);
    await Promise.all(this.#puts);
    expect(this.#failures.slice(0, 5)).toEqual([]);
    const stored = new Map<string, number>();
    for await (const { key, version, modRevision } of this.#kv.iterate({ prefix }))
      stored.set(key, version === 1 ? modRevision : -version);
    expect([...this.#revisions].filter(([key, revision]) => stored.get(key) !== revision)).toEqual([]);
    expect(stored.size).toBe(this.#puts.length);
    return stored.size;
  }

  [Symbol.dispose](): void {
    clearInterval(this.#timer);
  }
}
