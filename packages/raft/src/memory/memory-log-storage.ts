import { CoterieError, invariant } from '@coterie/errors';
import type { ConfState, Entry, Index, Term } from '../core/messages.js';
import type { AppendBatch, HardState } from '../core/ready.js';
import type { LoadedLog, LogStorage } from '../ports/log-storage.js';

/** Options of {@link MemoryLogStorage}. */
export interface MemoryLogStorageOptions {
  /** Calls `fn` once, asynchronously. All batches appended until then become "durable" together. */
  readonly defer: (fn: () => void) => void;
}

type EntriesRead = Parameters<NonNullable<LogStorage['read']>>[2];

interface Pending {
  readonly batch: AppendBatch;
  readonly bytes: number;
  readonly done: (error?: Error) => void;
}

/**
 * An in-memory log, for peers without a data directory and for tests.
 *
 * It behaves like a log on disk, including group commit. After `close` it can be loaded again with all acknowledged
 * batches, so a test can restart a peer. {@link crash} loses the pending batches.
 */
export class MemoryLogStorage implements LogStorage {
  readonly #defer: (fn: () => void) => void;
  #hardState: HardState = { term: 0, vote: 0, commit: 0 };
  #start: { readonly index: Index; readonly term: Term } = { index: 0, term: 0 };
  #conf: ConfState | undefined;
  #entries: Entry[] = [];
  #pending: Pending[] = [];
  #backlogBytes = 0;
  #syncCount = 0;
  #open = false;
  #generation = 0;

  constructor({ defer }: MemoryLogStorageOptions) {
    this.#defer = defer;
  }

  get syncCount(): number {
    return this.#syncCount;
  }

  /** Bytes of entries that were appended but not acknowledged yet. */
  get backlogBytes(): number {
    return this.#backlogBytes;
  }

  load(): LoadedLog {
    invariant(!this.#open, 'a log is loaded before the first append, once a life');
    this.#open = true;
    const { index } = this.#start;
    return {
      hardState: { ...this.#hardState, commit: Math.max(this.#hardState.commit, index) },
      start: this.#start,
      ...(this.#conf === undefined ? {} : { conf: this.#conf }),
      entries: [...this.#entries],
    };
  }

  append(batch: AppendBatch, done: (error?: Error) => void): void {
    if (!this.#open) {
      const error = new CoterieError('ERR_CLOSED', { message: 'the log is closed' });
      this.#defer(() => done(error));
      return;
    }
    const bytes = batch.entries.reduce((sum, { data }) => sum + data.length, 0);
    this.#backlogBytes += bytes;
    this.#pending.push({ batch, bytes, done });
    if (this.#pending.length > 1) return;
    const generation = this.#generation;
    this.#defer(() => {
      if (generation === this.#generation) this.#flush();
    });
  }

  release(through: { readonly index: Index; readonly term: Term }): void {
    if (!this.#open || through.index <= this.#start.index) return;
    this.#entries = this.#entries.slice(through.index - this.#start.index);
    this.#start = { index: through.index, term: through.term };
  }

  read(from: { readonly index: Index; readonly term: Term }, maxBytes: number, done: EntriesRead): void {
    this.#defer(() => {
      const at = from.index - this.#start.index - 1;
      if (at < 0) {
        done(undefined, []);
        return;
      }
      let bytes = 0;
      const page = this.#entries.slice(at);
      const end = page.findIndex(({ data }, i) => (bytes += data.length) > maxBytes && i > 0);
      done(undefined, end < 0 ? page : page.slice(0, end));
    });
  }

  close(): Promise<void> {
    this.#flush();
    this.#open = false;
    this.#generation++;
    return Promise.resolve();
  }

  /** Simulates a crash: pending batches are lost, and their callbacks never run. */
  crash(): void {
    this.#pending = [];
    this.#backlogBytes = 0;
    this.#open = false;
    this.#generation++;
  }

  #flush(): void {
    const group = this.#pending;
    this.#pending = [];
    for (const { batch, bytes } of group) {
      this.#take(batch);
      this.#backlogBytes -= bytes;
    }
    if (group.some(({ batch }) => batch.mustSync)) this.#syncCount++;
    for (const { done } of group) done();
  }

  #take({ snapshot, entries, hardState }: AppendBatch): void {
    if (snapshot !== undefined) {
      this.#start = { index: snapshot.index, term: snapshot.term };
      this.#conf = snapshot.conf;
      this.#entries = [];
    }
    const first = entries[0]?.index;
    if (first !== undefined) {
      const kept = first - this.#start.index - 1;
      invariant(kept >= 0 && kept <= this.#entries.length, 'entries follow the log or replace its end', { first });
      this.#entries.length = kept;
      for (const entry of entries) this.#entries.push(entry);
    }
    if (hardState !== undefined) this.#hardState = hardState;
  }
}
