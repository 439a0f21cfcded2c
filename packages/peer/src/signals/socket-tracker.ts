import type { Server, Socket } from 'node:net';

/** What is common to the servers of node:http, https, http2, net and tls; the methods are those of the first two. */
type AnyServer = Server & { closeIdleConnections?(): void };

function isServer(value: unknown): value is AnyServer {
  if (typeof value !== 'object' || value === null) return false;
  const { listening, getConnections } = value as Partial<AnyServer>;
  return typeof listening === 'boolean' && typeof getConnections === 'function';
}

/** The server that closing a thing closes: itself, or that of an application (Fastify, socket.io, Nest). */
export function serverOf(thing: object): AnyServer | undefined {
  if (isServer(thing)) return thing;
  const { server, httpServer, getHttpServer } = thing as Readonly<Record<string, unknown>>;
  if (isServer(server)) return server;
  if (isServer(httpServer)) return httpServer;
  const made: unknown = typeof getHttpServer === 'function' ? getHttpServer.call(thing) : undefined;
  return isServer(made) ? made : undefined;
}

/**
 * Knows what holds back a server that closes. Its `close` waits for every socket, also for those that a WebSocket took
 * over, which belong to others: to the peer that listens on it, to a `ws` server, or to nobody who would end them.
 */
export class SocketTracker {
  readonly #server: AnyServer;
  readonly #sockets = new Set<Socket>();
  readonly #sessions = new Set<{ close(): void }>();
  #requests = 0;

  /** Sockets and requests count from now on. */
  constructor(server: AnyServer) {
    this.#server = server;
    server.on('connection', this.#onSocket);
    if (server.closeIdleConnections !== undefined) server.on('request', this.#onRequest);
    server.on('session', this.#onSession);
  }

  stop(): void {
    this.#server.off('connection', this.#onSocket);
    this.#server.off('request', this.#onRequest);
    this.#server.off('session', this.#onSession);
  }

  /**
   * Nobody new comes in, and every request is answered: what is left are sockets that others end. Of a server that does
   * not speak HTTP it cannot be told.
   */
  get quiet(): boolean {
    return !this.#server.listening && this.#requests === 0 && this.#server.closeIdleConnections !== undefined;
  }

  /** Ends what waits for a next request, once nobody new comes in. */
  endIdle(): void {
    if (this.#server.listening) return;
    this.#server.closeIdleConnections?.();
    // Lets streams that are open go on to their end.
    for (const session of this.#sessions) session.close();
    this.#sessions.clear();
  }

  /** Ends everything that is left, after what was written to it. */
  endSockets(): void {
    for (const socket of this.#sockets) {
      if (socket.writableLength === 0) socket.destroy();
      else socket.destroySoon();
    }
  }

  readonly #onSocket = (socket: Socket): void => {
    this.#sockets.add(socket);
    socket.once('close', () => this.#sockets.delete(socket));
  };

  readonly #onRequest = (
    _request: unknown,
    response: { once(event: 'close', listener: () => void): unknown },
  ): void => {
    this.#requests++;
    response.once('close', () => this.#requests--);
  };

  readonly #onSession = (session: { close(): void; once(event: 'close', listener: () => void): unknown }): void => {
    this.#sessions.add(session);
    session.once('close', () => this.#sessions.delete(session));
  };
}
