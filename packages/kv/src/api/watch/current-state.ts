import { hasCode } from '@coterie/errors';
import { disjointRanges, keyAlone } from '../../command/key-range.js';
import type { RawEntry, WriteRequest } from '../../command/operation.js';
import type { Consistency, EngineStream, KvEngine, RawBatch, RawEvent, WatchRequest } from '../../engine/engine.js';
import type { Pacer } from '../runtime/pacing.js';
import type { BackgroundControl } from '../runtime/process-hold.js';

/** The pause before a read is repeated that the member could not take. */
const retryMs = 100;
const passing = ['ERR_NO_LEADER', 'ERR_TIMEOUT', 'ERR_OVERLOADED'] as const;
const isPassing = (error: unknown): boolean => passing.some((code) => hasCode(error, code));
const emptyTxn: WriteRequest = { kind: 'txn', compare: [], success: [], failure: [] };

type Batches = readonly RawBatch[] | undefined;

/** The point between the call of a watch and the next write of its handle. */
interface Mark {
  /** Set once such a write is issued. Resolves to the revision just before it, if that becomes known. */
  revision?: Promise<number | undefined>;
}

/**
 * Opens watches whose initial state has every write that was acknowledged before the call, and none that their handle
 * has issued after it.
 *
 * A member serves the state from its own copy. So a read runs beside the watch, and shows whether that copy was behind.
 * This needs nothing from the member that release 0.9.0 lacks.
 */
export class CurrentStates {
  readonly #engine: KvEngine;
  readonly #pacer: Pacer;
  /** Those of the watches that are opening, and have seen no write yet. */
  readonly #marks = new Set<Mark>();

  constructor(engine: KvEngine, pacer: Pacer) {
    this.#engine = engine;
    this.#pacer = pacer;
  }

  /**
   * The read's revision may include this write. A handle's writes apply in order, so an empty transaction in front of
   * it reports the revision that does not. The write does not wait for it.
   */
  beforeWrite({ kind }: WriteRequest): void {
    if (this.#marks.size === 0 || kind === 'renewLeases') return;
    const revision = this.#engine.write(emptyTxn, {}).then(
      (result) => result.revision,
      () => undefined,
    );
    for (const mark of this.#marks) mark.revision = revision;
    this.#marks.clear();
  }

  /** Call `next` at once: it starts the read. */
  watch(request: WatchRequest, consistency: Consistency): EngineStream<RawBatch> {
    let stream = this.#engine.watch(request);
    let opening: AbortController | undefined = new AbortController();
    const open = async (abort: AbortController): Promise<Batches> => {
      const { signal } = abort;
      const mark: Mark = {};
      let hasRead = false;
      this.#marks.add(mark);
      try {
        const read = this.#readRevision(request, consistency, signal);
        // The watch's own error comes first, and ends the read.
        read.catch(() => undefined);
        const first = await stream.next();
        if (first === undefined) return undefined;
        const opened = first[0]!.revision;
        const current = await read;
        hasRead = true;
        const marked =
          opened < current && mark.revision !== undefined ? await unlessAborted(mark.revision, signal) : undefined;
        if (signal.aborted) return undefined;
        const revision = Math.min(current, marked ?? Infinity);
        if (opened >= revision) return first;
        stream.close();
        // The member has caught up for the read.
        stream =
          marked === undefined ? this.#engine.watch(request) : watchAt(this.#engine, this.#pacer, request, revision);
      } catch (error) {
        if (signal.aborted) return undefined;
        throw error;
      } finally {
        // The read may outlast a watch that has ended.
        if (!hasRead) abort.abort();
        this.#marks.delete(mark);
        opening = undefined;
      }
      return stream.next();
    };
    return {
      next: () => (opening === undefined ? stream.next() : open(opening)),
      close: () => {
        opening?.abort();
        stream.close();
      },
    };
  }

  /** Like the watch, it outlasts any outage, and does not keep the process alive. */
  async #readRevision({ ranges }: WatchRequest, consistency: Consistency, signal: AbortSignal): Promise<number> {
    // A client may only be allowed to read the keys that it watches.
    const request = { consistency, range: ranges[0]!, limit: 1, reverse: false, keysOnly: true, countOnly: false };
    const control: BackgroundControl = { timeoutMs: 0, signal, background: true };
    while (!signal.aborted) {
      try {
        return (await this.#engine.range(request, control)).revision;
      } catch (error) {
        if (!isPassing(error)) throw error;
        await this.#pacer.sleep(retryMs, signal);
      }
    }
    return 0;
  }
}

function unlessAborted<T>(work: Promise<T>, signal: AbortSignal): Promise<T | undefined> {
  return new Promise((resolve, reject) => {
    if (signal.aborted) resolve(undefined);
    signal.addEventListener('abort', () => resolve(undefined));
    work.then(resolve, reject);
  });
}

/** A watch whose initial state is that of a past revision. Like any watch, it outlasts an outage. */
function watchAt(engine: KvEngine, pacer: Pacer, request: WatchRequest, revision: number): EngineStream<RawBatch> {
  const changes = engine.watch({ ...request, initial: false, fromRevision: revision + 1 });
  const ranges = request.only === 'delete' ? [] : [...disjointRanges(request.ranges)];
  const closing = new AbortController();
  let entries: EngineStream<RawEntry> | undefined;
  /** The changes that came with the opening. Set from then until `synced`. */
  let early: Batches;
  let opened = false;
  const open = async (): Promise<Batches> => {
    opened = true;
    early = (await changes.next())?.slice(1);
    return early && [{ kind: 'opened', revision, events: [] }];
  };
  const closeEntries = (): void => {
    entries?.close();
    entries = undefined;
  };
  const page = async (held: readonly RawBatch[]): Promise<Batches> => {
    while (ranges.length > 0 && !closing.signal.aborted) {
      const range = ranges[0]!;
      try {
        entries ??= engine.iterate({ range, reverse: false, revision });
        const found = await entries.next();
        if (found !== undefined) {
          // A retry continues after the last key.
          ranges[0] = { ...range, start: keyAlone(found.at(-1)!.key).end! };
          return [{ kind: 'initial', revision, events: found.map((entry): RawEvent => ({ type: 'put', entry })) }];
        }
        ranges.shift();
        closeEntries();
      } catch (error) {
        if (!isPassing(error)) throw error;
        closeEntries();
        await pacer.sleep(retryMs, closing.signal);
      }
    }
    // After `close`, the state may be incomplete.
    if (closing.signal.aborted) return undefined;
    early = undefined;
    return [{ kind: 'synced', revision, events: [] }, ...held];
  };
  return {
    next: () => (!opened ? open() : early === undefined ? changes.next() : page(early)),
    close: () => {
      early = undefined;
      closing.abort();
      closeEntries();
      changes.close();
    },
  };
}
