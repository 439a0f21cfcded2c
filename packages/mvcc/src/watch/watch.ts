import { CoterieError } from '@coterie/errors';
import type { EngineStream, RawBatch, WatchRequest } from '@coterie/kv';
import type { LateWatch } from './catch-up.js';
import type { SizedBatch } from './fan-out.js';
import { type InitialState } from './initial-state.js';
import { batchBytes } from '../apply/watch/watch-events.js';

/** A watch whose progress can be requested. */
export interface ProgressWatch extends EngineStream<RawBatch> {
  /** Whether every applied change has been queued or delivered. */
  readonly caughtUp: boolean;
  /** Queues a `progress` batch for the latest revision, behind the queued events. Does nothing unless `caughtUp`. */
  requestProgress(): void;
  /**
   * After `close`, the `fromRevision` with which another watch continues this one without a gap or a repetition.
   * Undefined if the opening or the initial state was not delivered completely.
   */
  readonly resumeRevision: number | undefined;
}

/** What a watch needs of its hub. */
export interface WatchSource {
  /** The last revision that live watches have been offered, or are being offered. */
  readonly offering: number;
  /** Whether live watches have been offered every applied revision. */
  readonly idle: boolean;
  readonly compactRevision: number;
  /** Bytes that a watch holds for a slow reader. */
  readonly watchBytes: number;
  /** Revisions without an event after which a watch with `progress` is told where it stands. */
  readonly progressRevisions: number;
  /** From now on `offer` is called for what matches. */
  goLive(watch: Watch): void;
  /** `offer` is not called any more. */
  goBehind(watch: Watch): void;
  /** It is behind and its consumer waits: `take` is called for what it missed, then `arrived`, or `fail`. */
  wantChanges(watch: Watch): void;
  closed(watch: Watch): void;
}

/**
 * One watch: batches wait in it until its consumer pulls them.
 *
 * It is either live (the hub offers it what is applied) or behind (it is given earlier changes from the store, a chunk
 * whenever the consumer has taken everything). It falls behind when it starts at an earlier revision, and when its
 * consumer is slower than the writes and `watchBytes` are waiting. `#next` is the first revision not yet looked at: it
 * only grows, and whatever comes from either side below it is passed over, so that nothing is repeated, reordered or
 * left out.
 */
export class Watch implements ProgressWatch, LateWatch {
  readonly request: WatchRequest;
  resumeRevision: number | undefined;
  readonly #source: WatchSource;
  #queue: RawBatch[] | undefined;
  #bytes = 0;
  #next: number;
  #live = false;
  /** A chunk of the store, or a page of the initial state, is on its way. */
  #loading = false;
  #initial: InitialState | undefined;
  /** Up to where the consumer knows that it has seen everything. */
  #told: number;
  #waiting:
    | { readonly resolve: (batches: readonly RawBatch[] | undefined) => void; readonly reject: (e: unknown) => void }
    | undefined;
  #ended: { readonly error: unknown } | undefined;

  /** @param next the first revision that the watch is to see */
  constructor(source: WatchSource, request: WatchRequest, next: number, initial: InitialState | undefined) {
    this.#source = source;
    this.request = request;
    this.#next = next;
    this.#told = next - 1;
    this.#initial = initial;
    this.#push({ kind: 'opened', revision: next - 1, events: [] });
    if (initial === undefined && next > source.offering) this.#goLive();
  }

  get position(): number {
    return this.#next;
  }

  get caughtUp(): boolean {
    return this.#live && this.#source.idle;
  }

  requestProgress(): void {
    if (!this.caughtUp) return;
    this.#bookmark(this.#source.offering);
    this.flush();
  }

  next(): Promise<readonly RawBatch[] | undefined> {
    if (this.#waiting !== undefined) {
      return Promise.reject(
        new CoterieError('ERR_INVALID_ARGUMENT', {
          message: 'a watch allows only one pending next() call',
          argument: 'next',
        }),
      );
    }
    return new Promise((resolve, reject) => {
      this.#waiting = { resolve, reject };
      this.flush();
      if (this.#waiting !== undefined) this.#load();
    });
  }

  close(): void {
    if (this.#ended !== undefined) return;
    this.resumeRevision = this.#firstUndelivered();
    this.#queue = undefined;
    this.#end(undefined);
  }

  #firstUndelivered(): number | undefined {
    const queue = this.#queue ?? [];
    if (this.#initial !== undefined || queue.some(({ kind }) => kind !== 'change' && kind !== 'progress'))
      return undefined;
    const change = queue.find(({ kind }) => kind === 'change');
    if (change !== undefined) return change.revision;
    // `#next` stays behind while no change matches, and that revision may be compacted by now.
    return this.caughtUp ? Math.max(this.#next, this.#source.offering + 1) : this.#next;
  }

  // ------------------------------------------------------------------------------------------------ what the hub tells

  /** A batch of a revision that was applied. The consumer is woken by `flush`. */
  offer({ batch, bytes }: SizedBatch): void {
    if (!this.wants(batch.revision)) return;
    if (this.#queue !== undefined && this.#bytes + bytes > this.#source.watchBytes) {
      this.#overflow(batch.revision);
      return;
    }
    this.#add(batch, bytes);
  }

  /** Whether it is live and has not looked at this revision yet. */
  wants(revision: number): boolean {
    return this.#live && this.#next <= revision;
  }

  /** Everything up to this revision has been offered: a bookmark for a consumer that has heard nothing for long. */
  progress(revision: number): void {
    if (!this.#live || revision <= this.#told || (this.#queue !== undefined && !this.#bookmarkCompacted)) return;
    // One is enough, however long the consumer stays away.
    if (this.#queue?.at(-1)?.kind === 'progress') this.#bytes -= batchBytes(this.#queue.pop()!);
    this.#next = Math.max(this.#next, revision + 1);
    this.#bookmark(revision);
    this.flush();
  }

  /** Hands what waits to the consumer that waits. */
  flush(): void {
    const waiting = this.#waiting;
    if (waiting === undefined) return;
    if (this.#queue !== undefined) {
      const batches = this.#queue;
      this.#queue = undefined;
      this.#bytes = 0;
      this.#waiting = undefined;
      waiting.resolve(batches);
    } else if (this.#ended !== undefined) {
      this.#waiting = undefined;
      if (this.#ended.error === undefined) waiting.resolve(undefined);
      else waiting.reject(this.#ended.error);
    }
  }

  // ------------------------------------------------------------------------------------------------------- catching up

  take({ batch, bytes }: SizedBatch): void {
    this.#add(batch, bytes);
  }

  arrived(next: number): void {
    this.#loading = false;
    if (this.#ended !== undefined) return;
    this.#next = Math.max(this.#next, next);
    // Chunks without an event for it may be many: one that starts again goes on behind them.
    const { request } = this;
    const quiet = this.#next - 1 - this.#told;
    const due = this.#queue === undefined && quiet >= this.#source.progressRevisions;
    if (request.progress && (due || (quiet > 0 && this.#bookmarkCompacted))) this.#bookmark(this.#next - 1);
    this.#caughtUp();
  }

  /** What it missed, or what it was to be offered next, cannot be read. What waits is handed out before. */
  fail(error: unknown): void {
    this.#loading = false;
    this.#end(error);
  }

  #overflow(revision: number): void {
    if (this.request.overflow === 'resume') {
      this.#fallBehind(revision);
      return;
    }
    const message = `the consumer is slower than the writes; everything before revision ${revision} was delivered`;
    this.#end(new CoterieError('ERR_WATCH_OVERFLOW', { message, revision: revision - 1 }));
  }

  #load(): void {
    if (this.#loading || this.#live || this.#ended !== undefined) return;
    this.#loading = true;
    if (this.#initial !== undefined) this.#loadInitial(this.#initial);
    else this.#source.wantChanges(this);
  }

  #loadInitial(initial: InitialState): void {
    initial.page(this.request).then(
      (batch) => {
        this.#loading = false;
        if (this.#ended !== undefined) return;
        if (batch.kind === 'synced') this.#initial = undefined;
        this.#push(batch);
        this.#caughtUp();
      },
      (error: unknown) => this.fail(error),
    );
  }

  /** After a load: live when nothing is left, else on with the next chunk if the consumer still waits. */
  #caughtUp(): void {
    if (this.#initial === undefined && this.#next > this.#source.offering) this.#goLive();
    this.flush();
    if (this.#waiting !== undefined) this.#load();
  }

  #goLive(): void {
    this.#live = true;
    this.#source.goLive(this);
  }

  /** @param next a live watch has seen everything before it, also where nothing was for it */
  #fallBehind(next: number): void {
    this.#next = Math.max(this.#next, next);
    this.#live = false;
    this.#source.goBehind(this);
  }

  /** Whether the consumer could not resume from the last revision that it was given. */
  get #bookmarkCompacted(): boolean {
    return this.#told + 1 < this.#source.compactRevision;
  }

  #bookmark(revision: number): void {
    this.#told = Math.max(this.#told, revision);
    this.#push({ kind: 'progress', revision, events: [] });
  }

  #add(batch: RawBatch, bytes: number): void {
    this.#next = batch.revision + 1;
    this.#told = batch.revision;
    this.#bytes += bytes;
    if (this.#queue === undefined) this.#queue = [batch];
    else this.#queue.push(batch);
  }

  /** What is no change: it waits alone. */
  #push(batch: RawBatch): void {
    this.#bytes += batchBytes(batch);
    if (this.#queue === undefined) this.#queue = [batch];
    else this.#queue.push(batch);
  }

  /** @param error undefined: a normal end. What waits is handed out before it. */
  #end(error: unknown): void {
    if (this.#ended !== undefined) return;
    this.#ended = { error };
    if (this.#live) this.#fallBehind(this.#next);
    this.#initial?.close();
    this.#initial = undefined;
    this.#source.closed(this);
    this.flush();
  }
}
