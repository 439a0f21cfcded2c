import { CoterieError, hasCode, invalid, invariant } from '@coterie/errors';
import type { IterateContext } from '../iterate-entries.js';
import type { Consistency, EngineStream, RawBatch, RawEvent, WatchRequest } from '../../engine/engine.js';
import type { CloseListener } from '../runtime/lifecycle.js';
import { onceAborted } from '../runtime/abort-listeners.js';
import type { ViewCodec } from '../encoding/view-codec.js';
import type { CurrentStates } from './current-state.js';
import type { WatchBatch, WatchEvent } from './watch.js';

type WatchEvents = readonly WatchEvent<unknown, unknown>[];

type End = 'signal' | 'close' | 'store';

type WatchContext = IterateContext & { readonly states: CurrentStates };

/** The validated arguments of a watch. */
export interface CheckedWatch {
  readonly request: WatchRequest;
  readonly consistency: Consistency;
}

/** The error of a watch with invalid arguments. */
export interface InvalidWatch {
  readonly error: unknown;
}

/**
 * The consumer's side of a watch, behind its handle.
 *
 * It buffers at most the batches of one pull. The engine bounds the rest, according to `overflow`.
 */
export class KvWatch implements CloseListener {
  readonly ready: Promise<{ readonly revision: number }>;
  readonly #context: WatchContext;
  readonly #signal: AbortSignal | undefined;
  /** Removes the abort listener. */
  #unlisten: (() => void) | undefined;
  #stream: EngineStream<RawBatch> | undefined;
  #page: readonly RawBatch[] = [];
  #at = 0;
  #revision = 0;
  #endedBy: End | undefined;
  /** `next` throws this once, and then the watch has ended. */
  #failure: { readonly error: unknown } | undefined;
  #over = false;
  #established = false;
  #pulling = false;
  /** Retains the handle while a caller waits, because the caller may hold only the promise. */
  holder: object | undefined;

  constructor(context: WatchContext, checked: CheckedWatch | InvalidWatch, signal: AbortSignal | undefined) {
    this.#context = context;
    this.#signal = signal;
    this.ready = this.#open(checked);
    // Awaiting `ready` is optional: `next` throws the same error.
    this.ready.catch(() => undefined);
  }

  get revision(): number {
    return this.#revision;
  }

  /** Called once, right after construction. Retains the handle while the watch opens. */
  heldBy(handle: object): void {
    if (!this.#established && !this.#over) this.holder = handle;
  }

  async #open(checked: CheckedWatch | InvalidWatch): Promise<{ readonly revision: number }> {
    const { lifecycle, engine, states, refusals } = this.#context;
    // `next` waits for the opening, so a loop that opens a new watch whenever one ends also yields.
    const { turn } = refusals;
    if ('error' in checked) return refusals.fail(this.#fail(checked.error), turn);
    const { request, consistency } = checked;
    if (lifecycle.closed) this.#end('store');
    else if (this.#signal?.aborted === true) this.#end('signal');
    if (this.#endedBy !== undefined) return refusals.fail(this.#endedEarly(this.#endedBy), turn);
    lifecycle.enter(this);
    if (this.#signal !== undefined) this.#unlisten = onceAborted(this.#signal, () => this.#end('signal'));
    let page: readonly RawBatch[] | undefined;
    try {
      this.#stream = consistency === 'serializable' ? engine.watch(request) : states.watch(request, consistency);
      page = await this.#stream.next();
    } catch (error) {
      return refusals.fail(this.#fail(error), turn);
    }
    // Opening many watches must not block timers and sockets.
    const pause = this.#context.pacer.pause();
    if (pause !== undefined) await pause;
    if (page === undefined || this.#over) return refusals.fail(this.#endedEarly(this.#endedBy ?? 'store'), turn);
    const [opened] = page;
    invariant(opened?.kind === 'opened', 'a watch opens with its revision', { kind: opened?.kind });
    this.#page = page;
    this.#at = 1;
    this.#established = true;
    if (!this.#pulling) this.holder = undefined;
    if (!request.initial)
      this.#revision = request.fromRevision === undefined ? opened.revision : request.fromRevision - 1;
    return { revision: opened.revision };
  }

  #endedEarly(end: End): CoterieError {
    this.#finish();
    return end === 'signal'
      ? new CoterieError('ERR_ABORTED', {
          message: 'the watch was ended before it was established',
          cause: this.#signal?.reason,
        })
      : new CoterieError('ERR_CLOSED', { message: 'the watch was closed before it was established' });
  }

  #fail(error: unknown): unknown {
    // An error caused by ending the watch is not reported.
    if (this.#endedBy === undefined) this.#failure ??= { error };
    this.#finish();
    return error;
  }

  #end(end: End): void {
    this.#endedBy ??= end;
    this.#finish();
  }

  #finish(): void {
    if (this.#over) return;
    this.#over = true;
    this.holder = undefined;
    this.#page = [];
    this.#unlisten?.();
    this.#context.lifecycle.leave(this);
    this.#stream?.close();
  }

  storeClosed(): void {
    this.#end('store');
  }

  /**
   * This is one function because many watches see each change, and each awaited call costs a few promises.
   *
   * @param handle the handle that was called
   */
  async next(handle: object): Promise<IteratorResult<WatchBatch<unknown, unknown>, undefined>> {
    if (this.#pulling) throw invalid('next', 'was called while an earlier call was pending: a watch has one consumer');
    this.#pulling = true;
    this.holder = handle;
    try {
      if (!this.#established) await this.ready.catch(() => undefined);
      const pause = this.#context.pacer.pause();
      if (pause !== undefined) await pause;
      while (!this.#isOver()) {
        const raw = this.#page[this.#at];
        if (raw === undefined) {
          this.#at = 0;
          this.#page = [];
          const page = await this.#stream!.next();
          if (this.#over) break;
          if (page === undefined) this.#end('store');
          else this.#page = page;
          continue;
        }
        this.#at++;
        const events = this.#decoded(raw);
        const batch = this.#batchOf(raw, events instanceof Promise ? await events : events);
        if (batch !== undefined) return { done: false, value: batch };
      }
    } catch (error) {
      this.#fail(error);
    } finally {
      this.#pulling = false;
      this.holder = undefined;
    }
    const failure = this.#failure;
    this.#failure = undefined;
    if (failure !== undefined) throw failure.error;
    return { done: true, value: undefined };
  }

  /** Checks directly, because with many watches the notification may come in a later iteration. */
  #isOver(): boolean {
    if (this.#signal?.aborted === true) this.#end('signal');
    else if (this.#context.lifecycle.closed) this.#end('store');
    return this.#over;
  }

  #decoded(raw: RawBatch): WatchEvents | Promise<WatchEvents> {
    const { pacer, codec } = this.#context;
    const failed = (error: unknown): never => {
      // A new watch from this revision skips the change that cannot be decoded.
      if (raw.kind === 'change') this.#revision = raw.revision;
      throw ofBatch(error, raw.revision);
    };
    try {
      const events = pacer.map(raw.events, (event) => decodeEvent(codec, event));
      return events instanceof Promise ? events.catch(failed) : events;
    } catch (error) {
      return failed(error);
    }
  }

  /** @returns undefined if the watch ended during decoding: nothing is delivered after `close()` */
  #batchOf({ kind, revision }: RawBatch, events: WatchEvents): WatchBatch<unknown, unknown> | undefined {
    invariant(kind !== 'opened', 'a watch opens once');
    if (this.#over) return undefined;
    // A watch that resumed after the state's revision would lack the rest of the state.
    if (kind === 'initial') return { kind, revision: 0, events };
    this.#revision = revision;
    return kind === 'synced' || kind === 'progress' ? { kind, revision, events: [] } : { kind, revision, events };
  }

  return(): Promise<IteratorResult<WatchBatch<unknown, unknown>, undefined>> {
    this.#end('close');
    return Promise.resolve({ done: true, value: undefined });
  }

  close(): Promise<void> {
    this.#end('close');
    return Promise.resolve();
  }
}

/** A consumer resumes after the error's revision. It must be the batch's, even if an older `prev` failed to decode. */
function ofBatch(error: unknown, revision: number): unknown {
  if (!hasCode(error, 'ERR_DECODING') || error.revision === revision) return error;
  const { key, cause } = error;
  return new CoterieError('ERR_DECODING', { message: `revision ${revision}: ${error.message}`, key, revision, cause });
}

export function decodeEvent(codec: ViewCodec, event: RawEvent): WatchEvent<unknown, unknown> {
  const prev = event.prev === undefined ? {} : { prev: codec.entry(event.prev) };
  if (event.type === 'put') return { type: 'put', entry: codec.entry(event.entry), ...prev };
  const { modRevision, reason } = event;
  return {
    type: 'delete',
    entry: { key: codec.decodeKey(event.key, modRevision), modRevision },
    ...prev,
    reason,
  };
}
