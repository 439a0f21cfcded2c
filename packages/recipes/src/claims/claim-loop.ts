import { onceAborted } from '@coterie/kv';
import { inRootContext } from '@coterie/system';
import { batchIsRefused, closedError } from '../kernel/errors.js';
import { forCalls, type RecipeClock } from '../kernel/system-clock.js';
import { sleep } from '../kernel/waiting.js';

/** How work is stored and claimed. */
export interface ClaimLayout<T> {
  /** The most items in one claim. */
  readonly batchMax: number;
  /**
   * Claims what is available now. After an empty result, it is called again only on `wake` or for a new consumer.
   *
   * @param wanted the most items to claim, which can change during a read
   * @returns `'lost'` if another process was faster
   */
  claim(wanted: () => number): Promise<readonly T[] | 'lost'>;
  /** Ends a claim whose consumer has left. */
  unclaim(item: T): Promise<void>;
}

interface Consumer<T> {
  resolve(item: T): void;
  reject(error: unknown): void;
}

const contendersMax = 16;
const contendersDecay = 0.8;
const pauseMsMax = 1_000;

/** Claims work for the waiting consumers of one process, one batch at a time. It serves the longest waiting first. */
export class ClaimLoop<T> {
  readonly #layout: ClaimLayout<T>;
  readonly #clock: RecipeClock;
  readonly #random: () => number;
  readonly #stop = new AbortController();
  readonly #waiting = new Set<Consumer<T>>();
  #running: Promise<void> | undefined;
  #woken = false;
  #batchSize: number;
  #claimMs = 0;
  /** An estimate of the competing processes. A random pause after each claim leaves the others time for theirs. */
  #contenders = 1;

  constructor(layout: ClaimLayout<T>, clock: RecipeClock, random: () => number) {
    this.#layout = layout;
    this.#clock = clock;
    this.#random = random;
    this.#batchSize = layout.batchMax;
  }

  /** Waits for an item. Rejects with the error of a claim, or with `ERR_CLOSED` when the signal aborts. */
  next(signal: AbortSignal): Promise<T> {
    if (signal.aborted) return Promise.reject(closedError('the consumer'));
    let unlisten: () => void;
    return new Promise<T>((resolve, reject) => {
      const consumer = { resolve, reject };
      this.#waiting.add(consumer);
      unlisten = onceAborted(signal, () => {
        this.#waiting.delete(consumer);
        reject(closedError('the consumer'));
      });
      this.wake();
    }).finally(() => unlisten());
  }

  /** Reports that there may be something to claim. */
  wake(): void {
    this.#woken = true;
    if (this.#waiting.size > 0) this.#running ??= inRootContext(() => this.#run());
  }

  /** Call when all consumers have left. Resolves when a claim that was being committed is undone. */
  async close(): Promise<void> {
    this.#stop.abort();
    await this.#running;
  }

  async #run(): Promise<void> {
    // Consumers that were resumed together join the same batch.
    await Promise.resolve();
    while (this.#woken && this.#waiting.size > 0) {
      this.#woken = false;
      let size = 0;
      try {
        await this.#claim(() => (size = Math.min(this.#waiting.size, this.#batchSize)));
      } catch (error) {
        if (batchIsRefused(error) && size > 1) {
          this.#batchSize = size >> 1;
          this.#woken = true;
        } else {
          for (const consumer of this.#waiting) consumer.reject(error);
          this.#waiting.clear();
        }
      }
    }
    this.#running = undefined;
  }

  async #claim(wanted: () => number): Promise<void> {
    const beganMs = this.#clock.now();
    const items = await this.#layout.claim(wanted);
    const tookMs = this.#clock.now() - beganMs;
    if (items === 'lost') {
      this.#claimMs = Math.max(this.#claimMs, tookMs);
      this.#contenders = Math.min(contendersMax, 2 * this.#contenders);
    } else {
      if (items.length === 0) return;
      this.#claimMs = tookMs;
      this.#contenders = Math.max(1, contendersDecay * this.#contenders);
      this.#batchSize = Math.min(this.#layout.batchMax, this.#batchSize + 1);
      await this.#deliver([...items]);
    }
    this.#woken = true;
    // The winner pauses too. It would otherwise beat full batches with small ones, and starve the other processes.
    const pauseMs = Math.min(pauseMsMax, (this.#contenders - 1) * this.#claimMs);
    if (pauseMs >= 1) await sleep(Math.ceil(this.#random() * pauseMs), forCalls(this.#clock), this.#stop.signal);
  }

  async #deliver(items: T[]): Promise<void> {
    for (const consumer of this.#waiting) {
      if (items.length === 0) break;
      this.#waiting.delete(consumer);
      consumer.resolve(items.shift()!);
    }
    await Promise.allSettled(items.map((item) => this.#layout.unclaim(item)));
  }
}
