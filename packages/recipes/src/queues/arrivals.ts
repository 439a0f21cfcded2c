import type { Range } from '@coterie/kv';
import { inRootContext } from '@coterie/system';
import { Retries } from '../kernel/retry.js';
import { loopOf, pausedKey, type QueuePlace } from './job-record.js';

/** A watch delivers whole jobs, so it ends at this backlog. Claims then find out when the queue is empty again. */
const watchedJobsMax = 100;

/** Tells a worker whether a claim can find a job, so that it neither polls nor writes while it is idle. */
export class Arrivals {
  readonly #place: QueuePlace;
  readonly #changed: () => void;
  readonly #retries: Retries;
  #watch: AbortController | undefined;
  /** Exact at the watch's revision, because the watch starts from an empty queue. */
  #waiting = 0;
  #addedAt = 0;
  #emptyAt = 0;

  constructor(place: QueuePlace, signal: AbortSignal, changed: () => void) {
    this.#place = place;
    this.#changed = changed;
    this.#retries = new Retries(loopOf(place, 'waiting for jobs', signal));
    signal.addEventListener('abort', () => this.stop(), { once: true });
  }

  get state(): 'none' | 'some' | 'unknown' {
    if (this.#watch === undefined) return 'unknown';
    return this.#waiting > 0 && this.#addedAt > this.#emptyAt ? 'some' : 'none';
  }

  /** Reads the head of the queue. @returns how many jobs there are to claim, up to the limit */
  async look(signal: AbortSignal, limit = 1): Promise<number> {
    const { revision, entries } = await this.#place.kv.range(this.#range, { limit, keysOnly: true, signal });
    if (signal.aborted) return 0;
    if (entries.length === 0) this.foundEmpty(revision);
    else if (entries[0]!.key === pausedKey(this.#place)) this.foundPaused(revision);
    return this.#watch === undefined ? entries.length : 0;
  }

  foundEmpty(revision: number): void {
    this.#emptyAt = revision;
    if (this.#watch === undefined) this.#start(this.#range, revision);
  }

  foundPaused(revision: number): void {
    this.stop();
    this.#start(pausedKey(this.#place), revision);
  }

  stop(): void {
    this.#watch?.abort();
    this.#watch = undefined;
  }

  get #range(): Range {
    return { prefix: `${this.#place.prefix}waiting` };
  }

  #start(target: Range | string, revision: number): void {
    const watch = (this.#watch = new AbortController());
    this.#waiting = this.#addedAt = 0;
    void inRootContext(async () => {
      // After an error, as after a normal end, the next read or claim finds the current state or reports the cause.
      await this.#follow(target, revision + 1, watch.signal).catch((error: unknown) =>
        this.#retries.failed(error, watch.signal),
      );
      if (this.#watch !== watch) return;
      this.stop();
      this.#changed();
    });
  }

  async #follow(target: Range | string, fromRevision: number, signal: AbortSignal): Promise<void> {
    const paused = pausedKey(this.#place);
    for await (const { revision, events } of this.#place.kv.watch(target, { fromRevision, signal })) {
      if (signal.aborted) return;
      this.#retries.progress();
      for (const { type, entry } of events) {
        if (entry.key === paused) return;
        if (type === 'put') this.#addedAt = revision;
        this.#waiting += type === 'put' ? 1 : -1;
      }
      if (this.#waiting > watchedJobsMax) return;
      if (this.state === 'some') this.#changed();
    }
  }
}
