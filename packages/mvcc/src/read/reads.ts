import { CoterieError, hasCode } from '@coterie/errors';
import type { TurnScheduler } from '@coterie/raft';
import type { EngineStream, IterateRequest, RangeRequest, RawEvent, VersionsPage, VersionsRequest } from '@coterie/kv';
import type { BinaryKey, MvccLimits, RawEntry, RawRange } from '@coterie/kv/commands';
import { closedError } from '@coterie/session';
import type { Store, StoreView } from '@coterie/store';
import { entryBytes, rawEntry } from '../apply/txn/record.js';
import { EntryStream, type StreamHost } from './entry-stream.js';
import { ReadPacer } from './read-pacer.js';
import { ViewQueue } from './view-queue.js';

/** A range read of this replica. The caller has already ensured its consistency. */
export type LocalRange = Omit<RangeRequest, 'consistency' | 'minRevision'> & {
  /** Takes the entries page by page, and the result has only the rest. The read continues when it resolves. */
  readonly part?: ((entries: readonly RawEntry[]) => Promise<void>) | undefined;
  /** Whether the caller has stopped waiting. The scan then ends after its current page. */
  readonly abandoned?: (() => boolean) | undefined;
};

const pageBytes = 256 * 1024;
/** Keys of one request that are read at the same time. */
const concurrentKeys = 16;
/** The most events in a page of a key's history. Each may need a disk read. */
const pageVersions = 256;
/** How often such a page is read before repeated compactions fail it. */
const versionAttempts = 8;
const emptyValue = new Uint8Array(0);

/** The current and the oldest readable revision. */
export interface ReadPosition {
  readonly revision: number;
  readonly compactRevision: number;
}

/** Reads of this replica, at the latest revision or at an earlier one that is not compacted. */
export class Reads {
  readonly #store: Pick<Store, 'peek' | 'get' | 'view' | 'viewAt' | 'versions'>;
  readonly #position: ReadPosition;
  readonly #limits: MvccLimits;
  /** Streams that are reading a page. */
  readonly #active = new Set<EntryStream>();
  /** Streams that hold a view between pages, oldest first. A stream in neither set is held only by its reader. */
  readonly #idle = new Set<EntryStream>();
  readonly #host: StreamHost;
  readonly #pacer: ReadPacer;
  readonly #queue = new ViewQueue();
  #closed = false;

  constructor(
    store: Pick<Store, 'peek' | 'get' | 'view' | 'viewAt' | 'versions'>,
    position: ReadPosition,
    limits: MvccLimits,
    turns: TurnScheduler,
  ) {
    this.#store = store;
    this.#position = position;
    this.#limits = limits;
    this.#pacer = new ReadPacer(turns);
    this.#host = {
      checkOpen: () => this.#checkOpen(),
      open: (revision) => this.#open(revision),
      active: (stream) => {
        this.#idle.delete(stream);
        this.#active.add(stream);
      },
      idle: (stream) => this.#markIdle(stream),
      ended: (stream) => {
        this.#idle.delete(stream);
        this.#active.delete(stream);
      },
    };
  }

  /**
   * Reads one key. The result's `revision` is one at which the entry was current, even if writes were applied during a
   * disk read. A watch from the next revision sees every later change.
   */
  async get(key: BinaryKey, revision?: number): Promise<{ readonly revision: number; readonly entry?: RawEntry }> {
    this.#checkOpen();
    const turn = this.#pacer.take();
    if (turn !== undefined) {
      await turn;
      this.#checkOpen();
    }
    if (revision !== undefined) return this.#getAt(key, revision);
    const before = this.#position.revision;
    const known = this.#store.peek(key);
    const record = known === 'on-disk' ? await this.#store.get(key) : known;
    if (record === undefined) return { revision: before };
    // A version that was written during the disk read is newer than the revision at the start.
    return { revision: Math.max(before, record.modRevision), entry: rawEntry(key, record) };
  }

  async range(request: LocalRange): Promise<{ readonly revision: number } & RawRange> {
    return this.#withView(request.revision, async (view) => {
      if (request.keys !== undefined) return { revision: view.revision, ...(await this.#pick(view, request)) };
      const found = request.countOnly ? await count(view, request) : await this.#collect(view, request);
      return { revision: view.revision, ...found };
    });
  }

  /** Reads a page of a key's history. ERR_COMPACTED means that the requested revision itself is compacted. */
  async versions({ key, revision: wanted, limit }: VersionsRequest): Promise<VersionsPage> {
    const size = { pageBytes, pageRecords: Math.min(limit, pageVersions) };
    await this.#pacer.take();
    return this.#queue.run(async () => {
      for (let attempt = 0; attempt < versionAttempts; attempt++) {
        this.#checkOpen();
        const revision = wanted ?? this.#position.revision;
        checkRevision(revision, this.#position.revision, this.#position.compactRevision);
        if (!this.#store.versions) throw new CoterieError('ERR_PROTOCOL', { message: 'the store has no history' });
        try {
          const { versions, ...rest } = await this.#store.versions(key, revision, size);
          const events = versions.map(({ revision: modRevision, record, reason = 'deleted' }): RawEvent =>
            record ? { type: 'put', entry: rawEntry(key, record) } : { type: 'delete', key, modRevision, reason },
          );
          return { revision, events, ...rest };
        } catch (error) {
          // The read holds the oldest history, so a compaction can end it without reaching its revision.
          if (!hasCode(error, 'ERR_COMPACTED')) throw error;
        }
      }
      throw new CoterieError('ERR_OVERLOADED', {
        message: `compactions interrupted ${versionAttempts} reads of history`,
      });
    });
  }

  /** Runs a read in its own view, once one is available. */
  #withView<T>(revision: number | undefined, read: (view: StoreView) => Promise<T>): Promise<T> {
    return this.#queue.run(async () => {
      this.#checkOpen();
      const view = await this.#open(revision);
      try {
        return await read(view);
      } finally {
        await view.close();
      }
    });
  }

  /** @throws CoterieError ERR_CLOSED; other errors come from the stream */
  iterate(request: IterateRequest): EngineStream<RawEntry> {
    this.#checkOpen();
    const stream = new EntryStream(request, this.#host);
    this.#markIdle(stream);
    return stream;
  }

  /** Above the limit, the longest-idle stream releases its view. It resumes from history if it is read again. */
  #markIdle(stream: EntryStream): void {
    this.#active.delete(stream);
    this.#idle.add(stream);
    if (this.#idle.size <= this.#limits.iterators) return;
    const [longest] = this.#idle;
    this.#idle.delete(longest!);
    longest!.releaseView();
  }

  /** Fails the streams, and the reads that wait for a view, with ERR_CLOSED. */
  close(): void {
    this.#closed = true;
    const error = closedError();
    this.#queue.close(error);
    for (const stream of [...this.#active, ...this.#idle]) stream.fail(error);
  }

  /**
   * Opens the state at a revision, by default the current one.
   *
   * @throws CoterieError ERR_FUTURE_REVISION, ERR_COMPACTED
   */
  async #open(revision: number | undefined): Promise<StoreView> {
    const { revision: current, compactRevision } = this.#position;
    if (revision === undefined || revision === current) return this.#store.view();
    checkRevision(revision, current, compactRevision);
    return this.#store.viewAt(revision);
  }

  async #getAt(key: BinaryKey, revision: number): Promise<{ readonly revision: number; readonly entry?: RawEntry }> {
    return this.#withView(revision, async (view) => {
      const record = await view.get(key);
      return record === undefined ? { revision } : { revision, entry: rawEntry(key, record) };
    });
  }

  /** Reads the keys that the request lists. */
  async #pick(view: StoreView, { keys = [], keysOnly, part }: LocalRange): Promise<RawRange> {
    const { rangeEntries, rangeBytes } = this.#limits;
    if (keys.length > rangeEntries) throw tooLarge(`more than ${rangeEntries} entries`, rangeEntries);
    const entries: RawEntry[] = [];
    let bytes = 0;
    let sentBytes = 0;
    const get = async (key: BinaryKey): Promise<void> => {
      const turn = this.#pacer.take();
      if (turn !== undefined) await turn;
      const record = await view.get(key);
      if (record === undefined) return;
      const entry = rawEntry(key, keysOnly ? { ...record, value: emptyValue } : record);
      bytes += entryBytes(key, entry);
      entries.push(entry);
    };
    for (let at = 0; at < keys.length; at += concurrentKeys) {
      await Promise.all(keys.slice(at, at + concurrentKeys).map(get));
      if (bytes > rangeBytes) throw tooLarge(`more than ${rangeBytes} bytes`, rangeBytes);
      if (part === undefined || bytes - sentBytes < pageBytes) continue;
      sentBytes = bytes;
      await part(entries.splice(0));
    }
    return { entries, more: false, byKeys: true };
  }

  async #collect(view: StoreView, request: LocalRange): Promise<RawRange> {
    const { range, limit, reverse, keysOnly, bytesMax = Infinity } = request;
    const { rangeEntries, rangeBytes } = this.#limits;
    const entries: RawEntry[] = [];
    let bytes = 0;
    let sent = { entries: 0, bytes: 0 };
    // One extra record shows whether there are more.
    const pageRecords = limit > 0 ? limit + 1 : undefined;
    const valuesThrough = keysOnly ? 0 : Infinity;
    for await (const page of view.scan({ range, reverse, pageBytes, pageRecords, cached: true, valuesThrough })) {
      checkWanted(request);
      // Indexed, because an iterator that spans an `await` allocates a result for each record.
      for (let at = 0; at < page.length; at++) {
        const { key, record } = page[at]!;
        if (request.part !== undefined && bytes - sent.bytes >= pageBytes) {
          sent = { entries: sent.entries + entries.length, bytes };
          await request.part(entries.splice(0));
        }
        const found = sent.entries + entries.length;
        if (limit > 0 && found >= limit) return { entries, more: true };
        if (limit === 0 && found >= rangeEntries) throw tooLarge(`more than ${rangeEntries} entries`, rangeEntries);
        const entry = rawEntry(key, keysOnly ? { ...record, value: emptyValue } : record);
        bytes += entryBytes(key, entry);
        if (bytes > rangeBytes || (limit > 0 && bytes > bytesMax)) {
          // A paged read gets a shorter page, but never an empty one: the next would start at the same key.
          if (limit > 0 && found > 0) return { entries, more: true };
          if (limit === 0) throw tooLarge(`more than ${rangeBytes} bytes`, rangeBytes);
        }
        entries.push(entry);
      }
    }
    return { entries, more: false };
  }

  #checkOpen(): void {
    if (this.#closed) throw closedError();
  }
}

function checkRevision(revision: number, current: number, compactRevision: number): void {
  if (!Number.isSafeInteger(revision) || revision < 1) {
    const message = `revision must be a positive safe integer, not ${String(revision)}`;
    throw new CoterieError('ERR_INVALID_ARGUMENT', { message, argument: 'revision' });
  }
  if (revision > current) {
    const message = `revision ${revision} has not been reached; this replica is at ${current}`;
    throw new CoterieError('ERR_FUTURE_REVISION', { message, revision: current });
  }
  if (revision < compactRevision) {
    const message = `revision ${revision} is compacted; the oldest is ${compactRevision}`;
    throw new CoterieError('ERR_COMPACTED', { message, compactRevision });
  }
}

async function count(view: StoreView, request: LocalRange): Promise<RawRange> {
  const { range } = request;
  const check = (): void => checkWanted(request);
  if (view.count !== undefined) return { entries: [], more: false, count: await view.count(range, check) };
  let total = 0;
  for await (const page of view.scan({ range, reverse: false, pageBytes })) {
    check();
    total += page.length;
  }
  return { entries: [], more: false, count: total };
}

function checkWanted({ abandoned }: LocalRange): void {
  if (abandoned?.() === true) throw new CoterieError('ERR_ABORTED', { message: 'the caller stopped waiting' });
}

function tooLarge(what: string, limit: number): CoterieError {
  return new CoterieError('ERR_TOO_LARGE', { message: `the range has ${what}; read it in pages, or iterate`, limit });
}
