import type { ServerResponse } from 'node:http';

/** Express's session knows its request. The public `headersSent` is true after `writeHead`, which sends nothing. */
interface OfRequest {
  readonly req?: { readonly res?: ServerResponse & { readonly _headerSent?: boolean } };
}

/**
 * Holds back the response of a session's request. Express sends the headers while it saves, and a browser follows a
 * redirect as soon as it has them. A response that is already under way, such as a stream of events, is left alone.
 *
 * @returns a function that releases the response
 */
export function holdResponse(session: object): () => void {
  const response = (session as OfRequest).req?.res;
  if (response?._headerSent !== false || response.writableEnded) return () => undefined;
  // Node 26 keeps the first chunks of a stream, and their headers, until the next tick.
  if (response.headersSent && response.writableLength > 0) return () => undefined;
  response.cork();
  return () => {
    // `end` has released it, and the connection may serve another request by now.
    if (!response.writableEnded) response.uncork();
  };
}
