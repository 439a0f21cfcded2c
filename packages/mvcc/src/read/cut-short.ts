import { hasCode } from '@coterie/errors';
import type { EngineStream } from '@coterie/kv';

/**
 * Reports why a stream's source was closed, such as a failed disk, in place of the stream's end or its ERR_CLOSED.
 *
 * @param whyCutShort called when the stream ends without its reader having closed it; returns undefined to leave
 *   the outcome as it is
 */
export function failIfCutShort<T>(stream: EngineStream<T>, whyCutShort: () => Error | undefined): EngineStream<T> {
  let closed = false;
  return {
    next: async () => {
      const items = await stream.next().catch((error: unknown) => {
        throw (hasCode(error, 'ERR_CLOSED') ? whyCutShort() : undefined) ?? error;
      });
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
