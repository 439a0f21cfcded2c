import type { EngineStream } from '@coterie/kv';

/**
 * Turns the end of a stream into an error if its replica has failed, so that a partial result does not look complete.
 *
 * @param whyCutShort called when the stream ends without its reader having closed it; returns undefined for a normal
 *   end
 */
export function failIfCutShort<T>(stream: EngineStream<T>, whyCutShort: () => Error | undefined): EngineStream<T> {
  let closed = false;
  return {
    next: async () => {
      const items = await stream.next();
      const error = items === undefined && !closed ? whyCutShort() : undefined;
      if (error !== undefined) throw error;
      return items;
    },
    close: () => {
      closed = true;
      stream.close();
    },
  };
}
