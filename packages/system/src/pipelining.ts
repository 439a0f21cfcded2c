import type { IncomingMessage, ServerResponse } from 'node:http';

/** The most unanswered HTTP requests on one connection. */
const pipelinedMax = 32;

const unanswered = new WeakMap<object, Set<ServerResponse>>();

/**
 * Closes a connection that sends requests faster than it reads the responses. Node.js parses all that have arrived, and
 * keeps a hundred times their size in memory.
 *
 * @returns whether the request may be served
 */
export function limitPipelining({ socket }: IncomingMessage, response: ServerResponse): boolean {
  const responses = unanswered.get(socket) ?? new Set();
  unanswered.set(socket, responses.add(response));
  response.once('close', () => responses.delete(response));
  if (responses.size <= pipelinedMax) return true;
  socket.destroy();
  // The parser would finish its buffer, with thousands of requests. Only this undocumented result stops it.
  const { parser } = socket as { parser?: { onIncoming: unknown } | null };
  if (parser) parser.onIncoming = () => 2;
  return false;
}
