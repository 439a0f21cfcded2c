import { CoterieError, describeThrown, invalid } from '@coterie/errors';
import { finished, type Readable, type Writable } from 'node:stream';
import type { ReadableStream, WritableStream } from 'node:stream/web';
import { isBytes, onceAborted, throwIfAborted } from '@coterie/kv';
import { clearTimeout, setTimeout, timeoutSignal } from '@coterie/system';

/** How long the caller's stream may make no progress. */
export const stallMs = 60_000;
const closedEarly = 'the stream closed before the backup was complete';

/** A stream that a backup is written to. */
export type ByteSink = Writable | WritableStream<Uint8Array>;
/** A stream that a backup is read from. */
export type ByteSource = Readable | ReadableStream<Uint8Array>;

/** Writes to a sink in chunks. Each call resolves when the sink is ready for more. */
export interface SinkWriter {
  write(chunk: Uint8Array): Promise<unknown>;
  /** Resolves when the sink has flushed everything, and has closed if it does that by itself. */
  end(): Promise<unknown>;
  abort(error: Error): void;
}

/**
 * Owns the caller's sink during `work`. On any failure the sink is destroyed, so that partial output is not mistaken
 * for a complete file. Call it before any other check: an error of a stream without a listener ends the process.
 *
 * @throws CoterieError ERR_INVALID_ARGUMENT; the errors of `work`
 */
export async function withSink<T>(sink: ByteSink, work: (writer: SinkWriter) => Promise<T>): Promise<T> {
  const writer = writerOf(sink);
  try {
    return await work(writer);
  } catch (error) {
    writer.abort(error as Error);
    throw error;
  }
}

/** Like {@link withSink}, for a source. Ending its iteration would not release one that is unread or has stalled. */
export async function withSource<T>(
  source: ByteSource,
  work: (chunks: AsyncIterable<Uint8Array>) => Promise<T>,
): Promise<T> {
  checkSource(source);
  const given = source as Partial<Readable & ReadableStream<Uint8Array> & { method: unknown }>;
  if (given.locked === true) throw invalid('from', 'is locked by another reader');
  // The stream keeps its error for the first read.
  given.on?.('error', () => undefined);
  const reader = given.getReader?.();
  const next = (): Promise<IteratorResult<Uint8Array>> => reader!.read() as Promise<IteratorResult<Uint8Array>>;
  try {
    return await work(reader ? { [Symbol.asyncIterator]: () => ({ next }) } : source);
  } catch (error) {
    reader?.cancel(error).catch(() => undefined);
    // A request to an HTTP server shares its socket with the response, which may have to report the error.
    if (typeof given.method !== 'string') given.destroy?.();
    throw error;
  } finally {
    reader?.releaseLock();
  }
}

/**
 * Writes chunks to a sink with backpressure, and ends it. A minute without progress is a failure.
 *
 * @throws CoterieError ERR_STORAGE for an error of the sink, ERR_TIMEOUT, ERR_ABORTED; the errors of `next`
 */
export async function writeAll(
  sinkWriter: SinkWriter,
  next: () => Promise<Uint8Array | undefined>,
  control: { readonly signal?: AbortSignal | undefined; readonly timeoutMs?: number | undefined },
): Promise<void> {
  const timeouts = new StepTimeouts(control);
  try {
    for (;;) {
      const chunk = await timeouts.wait(next());
      if (chunk === undefined) break;
      await timeouts.wait(sinkStep(sinkWriter.write(chunk)), stallMs);
    }
    await timeouts.wait(sinkStep(sinkWriter.end()), stallMs);
  } finally {
    timeouts.close();
  }
}

/**
 * Yields the chunks of the caller's source.
 * @throws CoterieError ERR_INVALID_ARGUMENT, ERR_STORAGE, ERR_TIMEOUT
 */
export async function* readAll(
  source: ByteSource | AsyncIterable<Uint8Array>,
  control: { readonly signal?: AbortSignal | undefined; readonly timeoutMs?: number | undefined },
): AsyncGenerator<Uint8Array, void, undefined> {
  const iterator = (source as AsyncIterable<unknown>)[Symbol.asyncIterator]();
  const timeouts = new StepTimeouts(control);
  let whole = false;
  try {
    for (;;) {
      const next = await timeouts.wait(sinkStep(iterator.next()), stallMs);
      if (next.done === true) break;
      if (!isBytes(next.value)) throw invalid('from', 'must give bytes');
      yield next.value;
    }
    whole = true;
  } finally {
    timeouts.close();
    // Not awaited, because a stalled source may never answer.
    if (!whole) void Promise.resolve(iterator.return?.()).catch(() => undefined);
  }
}

/**
 * Checks that the source is a readable stream.
 * @throws CoterieError ERR_INVALID_ARGUMENT
 */
export function checkSource(source: unknown): void {
  const given = source as { readonly [Symbol.asyncIterator]?: unknown } | null | undefined;
  if (typeof given?.[Symbol.asyncIterator] !== 'function') throw invalid('from', 'must be a readable stream');
}

/** @throws CoterieError ERR_INVALID_ARGUMENT */
function writerOf(sink: unknown): SinkWriter {
  const given = sink as Partial<Writable & WritableStream<Uint8Array>> | null | undefined;
  if (typeof given?.getWriter === 'function') return webWriter(given as WritableStream<Uint8Array>);
  if ((['write', 'end', 'on'] as const).every((name) => typeof given?.[name] === 'function'))
    return nodeWriter(given as Writable);
  throw invalid('to', 'must be a writable stream');
}

function webWriter(sink: WritableStream<Uint8Array>): SinkWriter {
  const writer = sink.getWriter();
  return {
    write: (chunk) => writer.write(chunk),
    end: () => writer.close(),
    abort: (error) => {
      writer.abort(error).catch(() => undefined);
    },
  };
}

function nodeWriter(sink: Writable): SinkWriter {
  let failed: ((error: Error) => void) | undefined;
  let fault: Error | undefined;
  const onError = (error: Error): void => {
    fault ??= error;
    failed?.(error);
  };
  // An object that only resembles a stream may emit no `finish`, so the callback of `end` completes it.
  const isStream = typeof sink.writableFinished === 'boolean';
  sink.on('error', onError);
  // A file can still fail when it closes. The listeners stay, so that no later error is unhandled.
  const complete = new Promise<void>((resolve) => {
    if (isStream) finished(sink, { readable: false }, (error) => (error ? onError(error) : resolve()));
    else sink.on('close', () => onError(new Error(closedEarly)));
  });
  const step = (begin: (done: () => void) => void): Promise<void> =>
    new Promise((resolve, reject) => {
      // Node.js reports a destroyed stream as finished if it is ended before its `close` event.
      if (sink.destroyed) fault ??= sink.errored ?? new Error(closedEarly);
      if (fault !== undefined) {
        reject(fault);
        return;
      }
      failed = reject;
      begin(() => {
        failed = undefined;
        resolve();
      });
    });
  return {
    // Waits for the write's callback, so at most one chunk is in flight.
    write: (chunk) =>
      step((done) => {
        sink.write(chunk, (error) => (error ? onError(error) : done()));
      }),
    end: () =>
      step((done) => {
        sink.end((error?: Error | null) => (error ? onError(error) : isStream || done()));
        void complete.then(done);
      }),
    abort: (error) => {
      (sink as Partial<Writable>).destroy?.(error);
    },
  };
}

async function sinkStep<T>(step: Promise<T>): Promise<T> {
  try {
    return await step;
  } catch (error) {
    if (error instanceof CoterieError) throw error;
    const text = error instanceof Error ? error.message : describeThrown(error);
    throw new CoterieError('ERR_STORAGE', { message: `the stream of the backup failed: ${text}`, cause: error });
  }
}

/** Applies the caller's signal and timeout to each step. */
class StepTimeouts {
  readonly #signal: AbortSignal | undefined;
  readonly #limit: AbortSignal | undefined;
  readonly #timeoutMs: number;
  #reject: ((error: Error) => void) | undefined;
  readonly #unlisten: readonly (() => void)[];

  constructor({
    signal,
    timeoutMs = 0,
  }: {
    readonly signal?: AbortSignal | undefined;
    readonly timeoutMs?: number | undefined;
  }) {
    this.#signal = signal;
    this.#timeoutMs = timeoutMs;
    this.#limit = timeoutMs === 0 ? undefined : timeoutSignal(timeoutMs);
    const ends = [this.#signal, this.#limit].filter((each) => each !== undefined);
    this.#unlisten = ends.map((each) => onceAborted(each, () => this.#reject?.(this.#error())));
  }

  async wait<T>(step: Promise<T>, limitMs?: number): Promise<T> {
    if (this.#signal?.aborted === true || this.#limit?.aborted === true) {
      step.catch(() => undefined);
      throw this.#error();
    }
    let timer: NodeJS.Timeout | undefined;
    try {
      return await new Promise<T>((resolve, reject) => {
        this.#reject = reject;
        const stalled = (): void => reject(stalledError(limitMs!));
        if (limitMs !== undefined) timer = setTimeout(stalled, limitMs).unref();
        step.then(resolve, reject);
      });
    } finally {
      // A pending timer would keep the step's chunk in memory.
      clearTimeout(timer);
    }
  }

  close(): void {
    for (const unlisten of this.#unlisten) unlisten();
  }

  #error(): Error {
    try {
      throwIfAborted(this.#signal);
    } catch (error) {
      return error as Error;
    }
    return new CoterieError('ERR_TIMEOUT', { message: `it did not finish within ${this.#timeoutMs} ms` });
  }
}

function stalledError(limitMs: number): CoterieError {
  const message = `the stream made no progress for ${limitMs} ms`;
  return new CoterieError('ERR_TIMEOUT', { message, reason: 'stalled' });
}
