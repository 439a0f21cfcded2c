import type { IncomingMessage, Server, ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import { clearTimeout, setImmediate, setTimeout } from './system-timers.js';

/** The most unanswered HTTP requests on one connection, and on all of them beyond the first two of each. */
const pipelinedMax = { connection: 32, process: 1_024 } as const;

const unanswered = new WeakMap<object, Set<ServerResponse>>();
const pipelined = new Set<ServerResponse>();

/** Some Node versions do not close a response that waits for its socket, so a stream or a long poll would never end. */
function forget(this: object): void {
  const responses = unanswered.get(this)!;
  for (const response of responses)
    if (response.socket === null) setImmediate(() => responses.has(response) && response.emit('close'));
}

/**
 * Closes a connection that sends requests faster than it reads the responses. Node.js parses all that have arrived, and
 * keeps a hundred times their size in memory.
 *
 * @returns whether the request may be served
 */
export function limitPipelining({ socket }: Pick<IncomingMessage, 'socket'>, response: ServerResponse): boolean {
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

/** How long an answer waits for the rest of a body that is not needed. */
const discardMs = 3_000;

/**
 * Discards the rest of the request's body, and then calls `answer`. An earlier answer can get lost: closing resets a
 * connection that is still sending, and after an `Upgrade` header Node drops a request that arrives with the body's
 * end.
 *
 * After `waitMs`, or beyond `piecesMax` pieces, it calls `answer` anyway, and the response closes the connection.
 */
export function discardBody(response: ServerResponse, answer: () => void, waitMs = discardMs): void {
  const { complete, readableEnded, headers, socket } = response.req.resume();
  if (complete || readableEnded || !(headers['transfer-encoding'] ?? Number(headers['content-length']))) {
    answer();
    return;
  }
  let [pieces, bytes, waiting] = [0, 0, true];
  const finish = (): void => {
    if (!waiting) return;
    waiting = false;
    clearTimeout(timer);
    if (!response.req.complete) response.shouldKeepAlive = false;
    answer();
  };
  const timer = setTimeout(finish, waitMs).unref();
  response.once('close', () => clearTimeout(timer));
  response.req.once('end', finish).on('data', ({ length }: Buffer) => {
    if (++pieces > piecesMax((bytes += length))) finish();
    // The answer may be queued behind an earlier response.
    if (pieces > 2 * piecesMax(bytes)) socket.destroy();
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
