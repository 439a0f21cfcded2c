import type { IncomingMessage, ServerResponse } from 'node:http';
import type { Server, Socket } from 'node:net';
import { KeepAliveDrain } from './keep-alive-drain.js';
import { OpenResponses } from './open-responses.js';

/** A server of node:http, https, http2, net or tls. Only the first two have `closeIdleConnections`. */
type AnyServer = Server & { closeIdleConnections?(): void };

/** An event of the server, because a list and a framework's plugin may come from different copies of this package. */
const cutEvent = 'coterie.cut-downloads';
/** Not an argument of `cutEvent`, at which a copy of 0.9.0 cuts off every download at once. */
const limitEvent = 'coterie.limit-downloads';

function isServer(value: unknown): value is AnyServer {
  if (typeof value !== 'object' || value === null) return false;
  const { listening, getConnections } = value as Partial<AnyServer>;
  return typeof listening === 'boolean' && typeof getConnections === 'function';
}

/** The server behind a resource: the resource itself, or an application's server (Fastify, socket.io, Nest). */
export function serverOf(thing: object): AnyServer | undefined {
  if (isServer(thing)) return thing;
  const { server, httpServer, getHttpServer } = thing as Readonly<Record<string, unknown>>;
  if (isServer(server)) return server;
  if (isServer(httpServer)) return httpServer;
  const made: unknown = typeof getHttpServer === 'function' ? getHttpServer.call(thing) : undefined;
  return isServer(made) ? made : undefined;
}

/**
 * Tracks the sockets and requests that delay a server's `close`. That waits for every socket, including WebSockets,
 * which belong to a peer, to a `ws` server, or to no owner that would close them.
 */
export class SocketTracker {
  /** Changes no response until it is started. */
  readonly drain: KeepAliveDrain = new KeepAliveDrain(
    (socket) => this.#responses.lastOf(socket) as ServerResponse | undefined,
  );
  readonly #server: AnyServer;
  readonly #sockets = new Set<Socket>();
  readonly #sessions = new Set<{ close(): void }>();
  readonly #responses = new OpenResponses((socket) => this.drain.forget(socket as Socket));

  /** Only sockets and requests that arrive from now on are tracked. */
  constructor(server: AnyServer) {
    this.#server = server;
    server.on('connection', this.#onSocket);
    // Before the application's handler, which may send the headers at once.
    if (server.closeIdleConnections !== undefined) server.prependListener('request', this.#onRequest);
    server.on('session', this.#onSession);
  }

  stop(): void {
    this.#server.off('connection', this.#onSocket);
    this.#server.off('request', this.#onRequest);
    this.#server.off('session', this.#onSession);
  }

  /**
   * Whether the server has stopped listening and answered all requests. Always false for a server that does not use
   * HTTP.
   */
  get quiet(): boolean {
    return !this.#server.listening && this.#responses.isEmpty && this.#server.closeIdleConnections !== undefined;
  }

  /**
   * Makes `close` only stop listening. Node has no option for that, but `close` calls the server's own method.
   *
   * @returns a function that undoes it
   */
  spareIdle(): () => void {
    const closeIdleConnections: unknown = Reflect.get(this.#server, 'closeIdleConnections');
    this.#server.closeIdleConnections = () => undefined;
    return () => void Object.assign(this.#server, { closeIdleConnections });
  }

  /** From now on, closing the server or its idle connections does not cut a response that has ended. */
  spareSending(): void {
    this.#responses.spareSending(this.#server);
  }

  /** Once the server has stopped listening, cuts off the ended responses that it still sends. @returns their number */
  cutDownloads(): number {
    if (this.#server.listening) return 0;
    const downloads = this.#responses.destroySending();
    this.#server.emit(cutEvent);
    return downloads;
  }

  /** Calls `listener` when any tracker of this server cuts off its downloads. */
  onCutDownloads(listener: () => void): void {
    this.#server.on(cutEvent, listener);
  }

  /**
   * As `cutDownloads`, but only for the responses that have been sent for `downloadMs`, counted from the first call
   * that found each. @returns their number
   */
  limitDownloads(downloadMs: number): number {
    if (this.#server.listening) return 0;
    const downloads = this.#responses.destroySending(downloadMs);
    this.#server.emit(limitEvent, downloadMs);
    return downloads;
  }

  /** Calls `listener` when any tracker of this server limits its downloads. */
  onLimitDownloads(listener: (downloadMs: number) => void): void {
    this.#server.on(limitEvent, listener);
  }

  /** Closes idle connections once the server has stopped listening. */
  endIdle(): void {
    if (this.#server.listening) return;
    this.#server.closeIdleConnections?.();
    // Open streams can still finish.
    for (const session of this.#sessions) session.close();
    this.#sessions.clear();
  }

  /** Destroys the remaining sockets after their pending writes. */
  endSockets(): void {
    for (const socket of this.#sockets) {
      if (socket.writableLength === 0) socket.destroy();
      else socket.destroySoon();
    }
  }

  /** Destroys the remaining sockets, even if their clients have stopped reading. */
  destroySockets(): void {
    for (const socket of this.#sockets) socket.destroy();
  }

  readonly #onSocket = (socket: Socket): void => {
    this.#sockets.add(socket);
    socket.once('close', () => this.#sockets.delete(socket));
  };

  readonly #onRequest = (request: IncomingMessage, response: ServerResponse): void => {
    this.#responses.add(request.socket, response);
    this.drain.add(request.socket, response);
  };

  readonly #onSession = (session: { close(): void; once(event: 'close', listener: () => void): unknown }): void => {
    this.#sessions.add(session);
    session.once('close', () => this.#sessions.delete(session));
  };
}
