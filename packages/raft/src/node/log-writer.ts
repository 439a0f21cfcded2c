import type { RaftCore } from '../core/core.js';
import { dataBytes } from '../core/log.js';
import type { AppendBatch } from '../core/ready.js';
import type { Clock } from '../ports/clock.js';
import type { LogStorage } from '../ports/log-storage.js';
import type { Observer } from '../ports/observer.js';

interface Started {
  readonly batch: AppendBatch;
  readonly bytes: number;
  /** The bytes that were pending with it. */
  readonly backlog: number;
  /** When a slow but healthy disk has written it. */
  readonly dueMs: number;
}

/** The minimum write rate expected of a slow disk that the log shares with a checkpoint, in bytes per ms. */
const rateMin = 250;
/** The most time that a backlog adds before the disk counts as stalled, as a multiple of `stalledMs`. */
const extensionMax = 3;

/** Submits batches to the log, and tracks the pending ones to detect a stalled disk. */
export class LogWriter {
  readonly #core: RaftCore;
  readonly #storage: LogStorage;
  readonly #clock: Clock;
  readonly #observer: Observer;
  readonly #stalledMs: number;
  readonly #started: Started[] = [];
  #pendingBytes = 0;
  #dueMs = -Infinity;
  /** The batches that waited for the last durable one are written after it, and become durable together. */
  #groupDueMs = -Infinity;

  /** @param stalledMs a batch that is overdue for longer means that the disk is stalled */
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
    if (oldest === undefined) return false;
    // Limited, so that a disk that advances but falls ever further behind counts as stalled too.
    const groupDueMs = Math.min(this.#groupDueMs, oldest.dueMs + extensionMax * this.#stalledMs);
    return this.#clock.now() - Math.max(oldest.dueMs, groupDueMs) > this.#stalledMs;
  }

  /** @param done as in `LogStorage.append`: called once, in order, and never synchronously */
  append(batch: AppendBatch, done: (error?: Error) => void): void {
    const bytes = dataBytes(batch.entries);
    this.#pendingBytes += bytes;
    // Never earlier than the previous one: after a large batch, the log prepares as much space in its next segment.
    this.#dueMs = Math.max(this.#dueMs, this.#dueFor(this.#pendingBytes));
    this.#started.push({ batch, bytes, backlog: this.#pendingBytes, dueMs: this.#dueMs });
    this.#emit('started', batch);
    this.#storage.append(batch, done);
  }

  /** Call it when the oldest batch is durable, after the core has been notified. */
  durable(): void {
    const started = this.#started.shift();
    if (started === undefined) return;
    const { batch, bytes } = started;
    this.#pendingBytes -= bytes;
    // The log first prepares as much space as the last group took.
    this.#groupDueMs = this.#dueFor(Math.max(this.#pendingBytes, this.#started[0]?.backlog ?? 0));
    this.#emit('durable', batch);
    if (batch.hardState !== undefined) this.#observer({ type: 'hardState', ...batch.hardState });
    this.#observer({ type: 'durable', index: this.#core.durableIndex });
  }

  #dueFor(bytes: number): number {
    return this.#clock.now() + Math.min(bytes / rateMin, extensionMax * this.#stalledMs);
  }

  #emit(action: 'started' | 'durable', { seq, entries, mustSync }: AppendBatch): void {
    const [first, last] = [entries[0]?.index ?? 0, entries.at(-1)];
    const range = { first, last: last?.index ?? 0, term: last?.term ?? 0 };
    this.#observer({ type: 'append', action, seq, ...range, mustSync });
  }
}
