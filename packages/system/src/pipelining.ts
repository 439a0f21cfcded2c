import type { IncomingMessage, Server, ServerResponse } from 'node:http';
import type { Socket } from 'node:net';

/** The most unanswered HTTP requests on one connection, and on all of them beyond the first two of each. */
const pipelinedMax = { connection: 32, process: 1_024 } as const;

const unanswered = new WeakMap<object, Set<ServerResponse>>();
const pipelined = new Set<ServerResponse>();

/** Node does not close a response that still waits for its socket, so a stream or a long poll would never end. */
function forget(this: object): void {
  for (const response of unanswered.get(this)!) if (response.socket === null) response.emit('close');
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
  if (response.socket === null) socket.off('close', forget).once('close', forget);
  if (responses.size <= 2) return true;
  // After earlier middleware, the connection may be closed already.
  if (socket.destroyed) return false;
  pipelined.add(response);
  if (responses.size <= pipelinedMax.connection && pipelined.size <= pipelinedMax.process) return true;
  socket.destroy();
  // The parser would finish its buffer, with thousands of requests. Only this undocumented result stops it.
  const { parser } = socket as { parser?: { onIncoming: unknown } | null };
  if (parser) parser.onIncoming = () => 2;
  return false;
}

/** The most pieces in which `bytes` of a body may arrive. Each piece costs time and memory, whatever its size. */
export const piecesMax = (bytes: number): number => 256 + bytes / 256;

/** Reads a body that is not needed, and closes the connection if it has more than `piecesMax` pieces. */
export function discardBody(request: IncomingMessage): void {
  let [pieces, bytes] = [0, 0];
  request.resume().on('data', ({ length }: Buffer) => {
    if (++pieces > piecesMax((bytes += length))) request.socket.destroy();
  });
}

/**
 * Answers a probe whose client has closed its sending side, as `nc` does. For any other request that `limitPipelining`
 * has counted, the end of the input still means that the client has gone.
 */
export function answerAfterHalfClose(server: Server, socket: Socket): void {
  Object.assign(server, { httpAllowHalfOpen: true });
  socket.allowHalfOpen = true;
  socket.once('end', () => {
    for (const { req } of unanswered.get(socket) ?? [])
      if (!/^\/(?:metrics|health|livez|readyz|version)\/?(?:\?|$)/.test(req.url ?? '')) socket.end();
  });
}
