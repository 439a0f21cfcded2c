import type { ServerResponse } from 'node:http';
import type { Socket } from 'node:net';

/** Private fields of Node's sockets. */
interface Internals {
  /** The TCP socket below a TLS socket. */
  readonly _parent?: object | null;
  /** Hands each request of this connection to its server. */
  readonly parser?: { onIncoming(): number } | null;
  /** The server whose `close` waits for this TCP socket. */
  _server?: { _connections: number; _emitCloseIfDrained?(): void } | null;
}

interface Downloads {
  readonly tcpSockets: Set<Socket>;
  /** The number of lists that are closing. Each waits for all downloads before the process exits. */
  closingLists: number;
}

/**
 * The connections of closing servers whose responses have ended, but are still being sent. They delay only the exit.
 * They are global, because a list and a framework's plugin may come from different copies of this package.
 */
export const downloads: Downloads = ((globalThis as unknown as Record<symbol, Downloads>)[
  Symbol.for('coterie.downloads')
] ??= { tcpSockets: new Set(), closingLists: 0 });

const tcpOf = (socket: object): Socket => ((socket as Internals)._parent ?? socket) as Socket;

/** Whether this TCP or TLS socket is one of the {@link downloads}. */
export const isDownload = (socket: object): boolean => downloads.tcpSockets.has(tcpOf(socket));

/**
 * Moves a connection from its server to the {@link downloads}. The server can then emit `close`, which a framework
 * awaits before it runs its hooks. Node has no public way to do that. In a runtime without these fields, the server
 * waits for the download.
 */
export function detachDownload(socket: object, responses: readonly object[]): void {
  const tcp: Socket & Internals = tcpOf(socket);
  if (tcp.destroyed) return;
  downloads.tcpSockets.add(tcp);
  tcp.once('close', () => downloads.tcpSockets.delete(tcp));
  // Deferred, so that no listener runs inside the server's `close`.
  process.nextTick(finishEarly, socket, responses);
  const server = tcp._server;
  if (server?._emitCloseIfDrained === undefined) return;
  tcp._server = null;
  server._connections--;
  server._emitCloseIfDrained();
}

/**
 * Ends the application's part in a download, because what its code uses is about to close. Node also emits `finish` and
 * `close` at this point, when it destroys the connection. Here, the socket still sends its buffer.
 */
function finishEarly(socket: Socket & Internals, responses: readonly ServerResponse[]): void {
  if (socket.destroyed) return;
  const { timeout = 0 } = socket;
  if (socket.parser) socket.parser.onIncoming = () => 0;
  for (const response of responses) {
    // Node's own listener passes the socket on to the next response, and then emits `close`.
    if (response.socket !== socket) continue;
    response.emit('finish');
    response.removeAllListeners('finish');
  }
  // That listener has also replaced the application's timeout with that of keep-alive.
  socket.setTimeout(timeout);
  socket.destroySoon();
}
