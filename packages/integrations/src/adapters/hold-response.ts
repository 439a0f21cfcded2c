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
  response.cork();
  const resumeEnd = deferEnd(response);
  return () => {
    resumeEnd();
    // `end` has released it, and the connection may serve another request by now.
    if (!response.writableEnded) response.uncork();
  };
}

/**
 * `end` uncorks a response. Express calls it only after its own save, but at once after one that the handler has started.
 *
 * @returns a function that makes the deferred call, if there was one
 */
function deferEnd(response: ServerResponse): () => void {
  const end = response.end.bind(response) as (...args: unknown[]) => ServerResponse;
  let isHeld = true;
  let deferred: unknown[] | undefined;
  response.end = (...args: unknown[]) => {
    if (!isHeld) return end(...args);
    deferred ??= args;
    // Later middleware must see that the request is answered.
    return response.headersSent ? response : response.writeHead(response.statusCode);
  };
  return () => {
    isHeld = false;
    if (deferred !== undefined) end(...deferred);
  };
}
