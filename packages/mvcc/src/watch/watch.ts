import { CoterieError } from '@coterie/errors';
import type { EngineStream, RawBatch, WatchRequest } from '@coterie/kv';
import type { LaggingWatch } from './catch-up.js';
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
  /** A watch with `progress` gets a report after this many revisions without an event. */
  readonly progressRevisions: number;
  /** From now on `offer` is called for what matches. */
  goLive(watch: Watch): void;
  /** `offer` is not called any more. */
  goBehind(watch: Watch): void;
  /** Requests missed changes for a waiting consumer. `take` is called for each, then `arrived` or `fail`. */
  wantChanges(watch: Watch): void;
  closed(watch: Watch): void;
}

/**
 * One watch. It queues batches until its consumer pulls them.
 *
 * A live watch is offered revisions by the hub as they are applied. A lagging watch gets a chunk from the store
 * whenever its consumer has read everything. A watch lags if it starts at an earlier revision, or if `watchBytes` are
 * queued for a slow consumer. `#next` is the first unprocessed revision. It only grows, and earlier revisions from
 * either source are skipped, so nothing is repeated, reordered or lost.
 */
export class Watch implements ProgressWatch, LaggingWatch {
  readonly request: WatchRequest;
  resumeRevision: number | undefined;
  readonly #source: WatchSource;
  #queue: RawBatch[] | undefined;
  #bytes = 0;
  #next: number;
  #live = false;
  /** Whether a chunk of history or a page of the initial state is being read. */
  #loading = false;
  #initial: InitialState | undefined;
  /** The revision up to which the consumer knows that it has seen everything. */
  #reported: number;
  #waiting:
    | { readonly resolve: (batches: readonly RawBatch[] | undefined) => void; readonly reject: (e: unknown) => void }
    | undefined;
  #ended: { readonly error: unknown } | undefined;

  /** @param next the first revision that the watch is to see */
  constructor(source: WatchSource, request: WatchRequest, next: number, initial: InitialState | undefined) {
    this.#source = source;
    this.request = request;
    this.#next = next;
    this.#reported = next - 1;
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

  // ------------------------------------------------------------------------------------------------- called by the hub

  /** A batch of a revision that was applied. The consumer is woken by `flush`. */
  offer({ batch, bytes }: SizedBatch): void {
    if (!this.wants(batch.revision)) return;
    if (this.#queue !== undefined && this.#bytes + bytes > this.#source.watchBytes) {
      this.#overflow(batch.revision);
      return;
    }
    this.#add(batch, bytes);
  }

  /** Whether it is live and has not processed this revision yet. */
  wants(revision: number): boolean {
    return this.#live && this.#next <= revision;
  }

  /** Queues a bookmark for a quiet watch. Everything up to this revision must have been offered. */
  progress(revision: number): void {
    if (!this.#live || revision <= this.#reported || (this.#queue !== undefined && !this.#bookmarkCompacted)) return;
    // One bookmark is enough, however long the consumer does not read.
    if (this.#queue?.at(-1)?.kind === 'progress') this.#bytes -= batchBytes(this.#queue.pop()!);
    this.#next = Math.max(this.#next, revision + 1);
    this.#bookmark(revision);
    this.flush();
  }

  /** Hands the queued batches to a waiting consumer. */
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
    // Many chunks may have no matching event. A bookmark lets a resumed watch skip them.
    const { request } = this;
    const quiet = this.#next - 1 - this.#reported;
    const due = this.#queue === undefined && quiet >= this.#source.progressRevisions;
    if (request.progress && (due || (quiet > 0 && this.#bookmarkCompacted))) this.#bookmark(this.#next - 1);
    this.#caughtUp();
  }

  /** Ends the watch because its next changes cannot be read. Queued batches are delivered first. */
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

  /** After a load, goes live if nothing is left. Otherwise it loads more if the consumer is still waiting. */
  #caughtUp(): void {
    if (this.#initial === undefined && this.#next > this.#source.offering) this.#goLive();
    this.flush();
    if (this.#waiting !== undefined) this.#load();
  }

  #goLive(): void {
    this.#live = true;
    this.#source.goLive(this);
  }

  /** @param next a live watch has seen every revision before it, including those without a matching event */
  #fallBehind(next: number): void {
    this.#next = Math.max(this.#next, next);
    this.#live = false;
    this.#source.goBehind(this);
  }

  /** Whether the consumer could not resume from the last revision that it was given. */
  get #bookmarkCompacted(): boolean {
    return this.#reported + 1 < this.#source.compactRevision;
  }

  #bookmark(revision: number): void {
    this.#reported = Math.max(this.#reported, revision);
    this.#push({ kind: 'progress', revision, events: [] });
  }

  #add(batch: RawBatch, bytes: number): void {
    this.#next = batch.revision + 1;
    this.#reported = batch.revision;
    this.#push(batch, bytes);
  }

  #push(batch: RawBatch, bytes: number = batchBytes(batch)): void {
    this.#bytes += bytes;
    if (this.#queue === undefined) this.#queue = [batch];
    else this.#queue.push(batch);
  }

  /** @param error undefined for a normal end. Queued batches are delivered before it. */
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
