import type { RaftCore } from '../core/core.js';
import type { AppendBatch } from '../core/ready.js';
import type { Clock } from '../ports/clock.js';
import type { LogStorage } from '../ports/log-storage.js';
import type { Observer } from '../ports/observer.js';

interface Started {
  readonly batch: AppendBatch;
  readonly atMs: number;
}

/** Submits batches to the log, and tracks the pending ones to detect a stalled disk. */
export class LogWriter {
  readonly #core: RaftCore;
  readonly #storage: LogStorage;
  readonly #clock: Clock;
  readonly #observer: Observer;
  readonly #stalledMs: number;
  readonly #started: Started[] = [];

  /** @param stalledMs a batch that takes longer means that the disk is stalled */
  constructor(core: RaftCore, storage: LogStorage, clock: Clock, observer: Observer, stalledMs: number) {
    this.#core = core;
    this.#storage = storage;
    this.#clock = clock;
    this.#observer = observer;
    this.#stalledMs = stalledMs;
  }

  /** Ignores batches that nothing waits for: a log may delay those, and misses them while the event loop is blocked. */
  get stalled(): boolean {
    const oldest = this.#started.find(({ batch }) => batch.mustSync || batch.entries.length > 0);
    return oldest !== undefined && this.#clock.now() - oldest.atMs > this.#stalledMs;
  }

  /** @param done as in `LogStorage.append`: called once, in order, and never synchronously */
  append(batch: AppendBatch, done: (error?: Error) => void): void {
    this.#started.push({ batch, atMs: this.#clock.now() });
    this.#emit('started', batch);
    this.#storage.append(batch, done);
  }

  /** Call it when the oldest batch is durable, after the core has been notified. */
  durable(): void {
    const batch = this.#started.shift()?.batch;
    if (batch === undefined) return;
    this.#emit('durable', batch);
    if (batch.hardState !== undefined) this.#observer({ type: 'hardState', ...batch.hardState });
    this.#observer({ type: 'durable', index: this.#core.durableIndex });
  }

  #emit(action: 'started' | 'durable', { seq, entries, mustSync }: AppendBatch): void {
    const [first, last] = [entries[0]?.index ?? 0, entries.at(-1)];
    const range = { first, last: last?.index ?? 0, term: last?.term ?? 0 };
    this.#observer({ type: 'append', action, seq, ...range, mustSync });
  }
}
