import { CoterieError, hasCode } from '@coterie/errors';
import {
  checkRecord,
  completion,
  ContentSum,
  type FileStep,
  type FileWalk,
  type KeyedRecord,
  type KeyEvent,
  type RevisionEvents,
  type Store,
} from '@coterie/store';
import type { BinaryKey } from '@coterie/kv/commands';
import type { ReplicatedState } from '../apply/state/replicated-state.js';

/** What a scrub reads: the store, and what the replicated state expects it to contain. */
export interface ScrubSource {
  readonly store: Pick<Store, 'view' | 'changes' | 'files'>;
  /** The sum that apply keeps, as of the last applied entry. */
  content(): ContentSum;
  revision(): number;
  compactRevision(): number;
}

/**
 * The progress of one slice of a scrub. `done` and `left` count keys, or revisions of the history. If the keys have
 * files, reading those is the first half of the part `keys`, and is counted in bytes.
 */
export interface ScrubStep {
  readonly part: 'keys' | 'history';
  readonly bytes: number;
  readonly done: number;
  readonly left: number;
  /** Whether this slice completed a round, in which everything was read once. */
  readonly roundEnded: boolean;
}

/** The size of a slice. It blocks the event loop for a few milliseconds at most, not counting its disk read. */
const sliceBytes = 128 * 1024;

/** The most changes that may arrive while a slice is read. Beyond that, the slice is read again later. */
const changesPerSlice = 10_000;

interface Slice {
  /** Changes at or after the cursor. Whether they are within the slice is known only after the read. */
  readonly late: KeyEvent[];
  tooMany: boolean;
}

/** The scrub of a state machine's store. */
export function scrubOf(store: Store, state: ReplicatedState): Scrub {
  return new Scrub({
    store,
    content: () => state.content,
    revision: () => state.revision,
    compactRevision: () => state.compactRevision,
  });
}

/**
 * Reads the whole store in slices, to detect corruption of data that no client reads. (etcd's checks are off by
 * default, and its users found corruption years later.)
 *
 * The files of the keys are read first, through the file system. An unreadable sector is an error there, but might
 * crash the process when its record is requested.
 *
 * Each record is verified against its checksum. Their sum is compared with the one that apply keeps, which is the only
 * way to detect a missing or stale record. Pinning one revision for a whole slow scrub would retain disk space and
 * memory. Instead, the sum of what was read follows every change, so after the last slice it is the sum of the current
 * state.
 */
export class Scrub {
  readonly #source: ScrubSource;
  #sum = new ContentSum();
  /** Set while the files are read. */
  #walk: FileWalk | undefined;
  #walkedBytes = 0;
  /** Keys before it have been read. */
  #cursor: BinaryKey = '';
  #slice: Slice | undefined;
  /** The next revision of the history to read, or undefined while keys are read. */
  #revision: number | undefined;
  #firstRevision = 0;
  #epoch = 0;
  #running: Promise<ScrubStep | undefined> | undefined;
  #closed = false;

  constructor(source: ScrubSource) {
    this.#source = source;
    this.#begin();
  }

  /** Starts a new round after the state was replaced. */
  restart(): void {
    this.#epoch++;
    this.#begin();
  }

  /** Called with every change as it is applied. */
  applied({ events }: RevisionEvents): void {
    if (this.#revision !== undefined) return;
    for (const event of events) {
      if (event.key < this.#cursor) this.#sum.change(event);
      else if (this.#slice !== undefined) this.#takeLate(this.#slice, event);
    }
  }

  /**
   * Reads the next slice. A concurrent call does nothing.
   *
   * @throws CoterieError ERR_CORRUPT for a damaged, missing or extra record; the other errors of a read
   *   (ERR_OVERLOADED, ERR_STORAGE, ERR_CLOSED), after which the same slice is read again
   */
  async step(): Promise<ScrubStep | undefined> {
    if (this.#running !== undefined || this.#closed) return undefined;
    if (this.#walk !== undefined) this.#running = this.#files(this.#walk);
    else this.#running = this.#revision === undefined ? this.#keys() : this.#history(this.#revision);
    try {
      return await this.#running;
    } finally {
      this.#running = undefined;
      this.#slice = undefined;
    }
  }

  /** Resolves when no file is being read. Call it before closing the store, which does not wait for readers. */
  async close(): Promise<void> {
    this.#closed = true;
    await this.#running?.catch(() => undefined);
  }

  async #files(walk: FileWalk): Promise<ScrubStep | undefined> {
    const epoch = this.#epoch;
    let step: FileStep;
    try {
      step = await walk.next();
    } catch (error) {
      // The files of a replaced state may be deleted during the read.
      if (epoch !== this.#epoch) return undefined;
      throw error;
    }
    if (epoch !== this.#epoch) return undefined;
    this.#walkedBytes += step.bytes;
    if (step.left === 0) this.#walk = undefined;
    const all = Math.max(1, this.#walkedBytes + step.left);
    return this.#step('keys', step.bytes, all - step.left, all + step.left);
  }

  async #keys(): Promise<ScrubStep | undefined> {
    const epoch = this.#epoch;
    const slice: Slice = (this.#slice = { late: [], tooMany: false });
    // The view opens synchronously, so every later change is in `late`.
    const page = await this.#readPage();
    if (epoch !== this.#epoch || slice.tooMany) return undefined;
    let bytes = 0;
    for (const { key, record } of page) {
      checkRecord(key, record);
      this.#sum.add(record.crc32c);
      bytes += key.length + record.value.length;
    }
    const last = page.at(-1)?.key;
    for (const event of slice.late) if (last === undefined || event.key <= last) this.#sum.change(event);
    const { keys } = this.#source.content();
    if (last !== undefined) {
      this.#cursor = `${last}\0`;
      const walked = this.#walkedBytes > 0 ? keys : 0;
      return this.#step('keys', bytes, walked + this.#sum.keys, Math.max(1, keys - this.#sum.keys));
    }
    this.#compare();
    this.#firstRevision = this.#source.compactRevision();
    this.#revision = this.#firstRevision;
    return this.#step('keys', bytes, keys, 0);
  }

  async #readPage(): Promise<readonly KeyedRecord[]> {
    const view = this.#source.store.view();
    try {
      const pages = view.scan({ range: { start: this.#cursor }, reverse: false, pageBytes: sliceBytes });
      for await (const page of pages) return page;
      return [];
    } finally {
      await view.close();
    }
  }

  #compare(): void {
    const content = this.#source.content();
    if (this.#sum.equals(content)) return;
    const message =
      `the store holds ${this.#sum.keys} keys of sum ${this.#sum.sum.toString(16)}; ` +
      `what was applied makes ${content.keys} keys of sum ${content.sum.toString(16)}`;
    throw new CoterieError('ERR_CORRUPT', { message });
  }

  async #history(asked: number): Promise<ScrubStep | undefined> {
    const epoch = this.#epoch;
    // Revisions that were compacted meanwhile need no check.
    const from = Math.max(asked, this.#source.compactRevision());
    let read: { readonly changes: readonly RevisionEvents[]; readonly next: number };
    try {
      read = await completion((done) => {
        this.#source.store.changes(from, sliceBytes, (error, changes, next) => done(error, { changes, next }));
      });
    } catch (error) {
      if (hasCode(error, 'ERR_COMPACTED')) return undefined;
      throw error;
    }
    if (epoch !== this.#epoch) return undefined;
    const { changes, next } = read;
    this.#revision = next;
    const left = this.#source.revision() + 1 - next;
    if (changes.length === 0 || left <= 0) {
      this.#begin();
      return { ...this.#step('history', 0, next - this.#firstRevision, 0), roundEnded: true };
    }
    let bytes = 0;
    for (const { events } of changes) for (const event of events) bytes += checkEvent(event);
    return this.#step('history', bytes, next - this.#firstRevision, left);
  }

  #step(part: ScrubStep['part'], bytes: number, done: number, left: number): ScrubStep {
    return { part, bytes, done, left, roundEnded: false };
  }

  #takeLate(slice: Slice, event: KeyEvent): void {
    if (slice.late.length < changesPerSlice) slice.late.push(event);
    else slice.tooMany = true;
  }

  #begin(): void {
    this.#sum = new ContentSum();
    this.#cursor = '';
    this.#revision = undefined;
    this.#walk = this.#source.store.files?.();
    this.#walkedBytes = 0;
  }
}

/** @returns its bytes. @throws CoterieError ERR_CORRUPT */
function checkEvent({ key, after, before }: KeyEvent): number {
  for (const record of [after, before]) if (record !== undefined) checkRecord(key, record);
  return key.length + (after?.value.length ?? 0) + (before?.value.length ?? 0);
}

/**
 * Runs one round of the scrub on a store that is not being written.
 *
 * @throws CoterieError ERR_CORRUPT, ERR_STORAGE
 */
export async function verifyStore(store: Store): Promise<void> {
  const { contentSum, keys, revision, compactRevision } = store.recovered();
  const content = new ContentSum(contentSum, keys);
  const scrub = new Scrub({
    store,
    content: () => content,
    revision: () => revision,
    compactRevision: () => compactRevision,
  });
  for (let ended = false; !ended;) ended = (await scrub.step())?.roundEnded === true;
}
