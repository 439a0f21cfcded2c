import type { EngineStream } from '@coterie/kv';

/** A stream that opens asynchronously. Closing it early aborts the opening. */
export function deferredStream<T>(open: (signal: AbortSignal) => Promise<EngineStream<T>>): EngineStream<T> {
  /** Dropped once the stream is open: it is a large part of an idle watch's memory. */
  let abort: AbortController | undefined = new AbortController();
  let stream: EngineStream<T> | undefined;
  let closed = false;
  const opening = open(abort.signal).then((opened) => {
    [stream, abort] = [opened, undefined];
    if (closed) opened.close();
    return opened;
  });
  // A reader receives the error. Without a reader, it must not become an unhandled rejection.
  opening.catch(() => undefined);
  const first = async (): Promise<readonly T[] | undefined> => {
    if (closed) return undefined;
    try {
      return await (await opening).next();
    } catch (error) {
      if (closed) return undefined;
      throw error;
    }
  };
  return {
    // Once open, the inner stream handles reads and its own closing.
    next: () => stream?.next() ?? first(),
    close: () => {
      closed = true;
      abort?.abort();
      stream?.close();
    },
  };
}
