import type { IncomingMessage, ServerResponse } from 'node:http';

/** The most unanswered HTTP requests on one connection, and on all of them beyond the first two of each. */
const pipelinedMax = { connection: 32, process: 1_024 } as const;

const unanswered = new WeakMap<object, Set<ServerResponse>>();
const pipelined = new Set<ServerResponse>();

/** A response that still waits for its socket is not closed with it. */
function forget(this: object): void {
  for (const response of unanswered.get(this)!) pipelined.delete(response);
}

/**
 * Closes a connection that sends requests faster than it reads the responses. Node.js parses all that have arrived, and
 * keeps a hundred times their size in memory.
 *
 * @returns whether the request may be served
 */
export function limitPipelining({ socket }: IncomingMessage, response: ServerResponse): boolean {
  const responses = unanswered.get(socket) ?? new Set();
  unanswered.set(socket, responses.add(response));
  response.once('close', () => responses.delete(response) && pipelined.delete(response));
  if (responses.size <= 2) return true;
  pipelined.add(response);
  socket.off('close', forget).once('close', forget);
  if (responses.size <= pipelinedMax.connection && pipelined.size <= pipelinedMax.process) return true;
  socket.destroy();
  // The parser would finish its buffer, with thousands of requests. Only this undocumented result stops it.
  const { parser } = socket as { parser?: { onIncoming: unknown } | null };
  if (parser) parser.onIncoming = () => 2;
  return false;
}
