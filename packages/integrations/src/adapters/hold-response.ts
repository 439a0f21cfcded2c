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
  const end = response.end.bind(response) as (...args: unknown[]) => ServerResponse;
  let isHeld = true;
  let endArguments: unknown[] | undefined;
  response.cork();
  // `end` would uncork. Express delays it during its own save, but not during one that the handler has started.
  response.end = (...args: unknown[]) => {
    if (!isHeld) return end(...args);
    // Later middleware reads `headersSent`, and would otherwise answer again.
    if (!response.headersSent) response.writeHead(response.statusCode);
    endArguments ??= args;
    return response;
  };
  return () => {
    isHeld = false;
    try {
      if (endArguments !== undefined) end(...endArguments);
    } catch (error) {
      // The handler has returned, so an invalid body would be an uncaught exception.
      response.destroy(error as Error);
    }
    // `end` has released it, and the connection may serve another request by now.
    if (!response.writableEnded) response.uncork();
  };
}
