import type { EngineStream } from '@coterie/kv';

/** A stream that opens asynchronously. Closing it early aborts the opening. */
export function deferredStream<T>(open: (signal: AbortSignal) => Promise<EngineStream<T>>): EngineStream<T> {
  const abort = new AbortController();
  let stream: EngineStream<T> | undefined;
  const opening = open(abort.signal).then((opened) => {
    stream = opened;
    if (abort.signal.aborted) opened.close();
    return opened;
  });
  // A reader receives the error. Without a reader, it must not become an unhandled rejection.
  opening.catch(() => undefined);
  const first = async (): Promise<readonly T[] | undefined> => {
    if (abort.signal.aborted) return undefined;
    try {
      return await (await opening).next();
    } catch (error) {
      if (abort.signal.aborted) return undefined;
      throw error;
    }
  };
  return {
    // Once open, the inner stream handles reads and its own closing.
    next: () => stream?.next() ?? first(),
    close: () => {
      // Aborting creates an exception, which is slow when a connection closes thousands of streams.
      if (stream === undefined) abort.abort();
      else stream.close();
    },
  };
}
