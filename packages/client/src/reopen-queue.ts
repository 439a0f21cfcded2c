import type { Deadlines } from '@coterie/session';
import { currentRevision } from './member-reports.js';
import type { MemberPool } from './member-pool.js';
import type { MemberLink } from './ports.js';

/** The most watches that are reopened before the member has answered again. */
const batchMax = 256;
/** The longest wait for the writes that are pending at a reconnect, and for the member's answer between two batches. */
const waitMsMax = { writes: 5_000, answer: 1_000 };
const pollMs = 10;

type CountWrites = () => { readonly issued: number; readonly settled: number };

/** Watches wait here for the next connection. Reopening thousands at once would delay renewals until leases expire. */
export class ReopenQueue {
  readonly #pool: MemberPool;
  readonly #deadlines: Deadlines;
  readonly #pause: () => Promise<void>;
  readonly #writes: CountWrites;
  readonly #waiting = new Set<() => void>();
  #running = false;

  constructor(pool: MemberPool, deadlines: Deadlines, pause: () => Promise<void>, writes: CountWrites) {
    [this.#pool, this.#deadlines, this.#pause, this.#writes] = [pool, deadlines, pause, writes];
  }

  /** Resolves when the watch may be reopened, or `signal` aborts. */
  async wait(signal: AbortSignal): Promise<void> {
    const turn = this.#deadlines.run<undefined>('a watch', { signal }, 0, (resolve) => {
      const release = (): void => resolve(undefined);
      this.#waiting.add(release);
      return () => this.#waiting.delete(release);
    });
    if (!this.#running) void this.#run();
    await turn.catch(() => undefined);
  }

  async #run(): Promise<void> {
    this.#running = true;
    for (let previous: MemberLink | undefined; this.#waiting.size > 0;) {
      await this.#pause();
      const link = await this.#pool.link('a watch', { timeoutMs: 0 }).catch(() => undefined);
      const { issued } = this.#writes();
      const written = (): boolean => this.#writes().settled >= issued;
      if (link !== undefined && link === previous)
        await this.#deadlines.within(currentRevision(link.engine), waitMsMax.answer);
      else if (link !== undefined && this.#waiting.size > batchMax)
        await this.#deadlines.until('a watch', {}, waitMsMax.writes, pollMs, written).catch(() => undefined);
      previous = link;
      // Without a connection, the client is closed or refused. Each watch must find that out.
      let left = link === undefined ? Infinity : batchMax;
      for (const release of this.#waiting) {
        if (left-- === 0) break;
        this.#waiting.delete(release);
        release();
      }
    }
    this.#running = false;
  }
}
