import { detachDownload, isDownload } from './downloads.js';

/** A socket or a response. */
interface Closable {
  readonly destroyed: boolean;
  once(event: 'close', listener: () => void): unknown;
  destroy(): unknown;
}

interface OpenResponse extends Closable {
  readonly writableEnded?: boolean;
  readonly req?: { readonly httpVersionMajor: number };
}

/** A server. Only those for HTTP/1 have this method. */
interface IdleCloser {
  closeIdleConnections?(): void;
}

/** The requests that a server has not answered. A pipelined response never emits `close` if its client leaves. */
export class OpenResponses {
  readonly #bySocket = new Map<Closable, Set<OpenResponse>>();
  readonly #watched = new WeakSet<Closable>();
  readonly #onClosed: ((socket: object) => void) | undefined;

  /** @param onClosed receives each socket that closes. It saves a listener, of which Node warns beyond ten. */
  constructor(onClosed?: (socket: object) => void) {
    this.#onClosed = onClosed;
  }

  get isEmpty(): boolean {
    return this.#bySocket.size === 0;
  }

  /** Whether nothing but downloads remains. */
  get areAnswered(): boolean {
    for (const socket of this.#bySocket.keys()) if (!isDownload(socket)) return false;
    return true;
  }

  /**
   * From now on, the server's `closeIdleConnections`, which its `close` also calls, turns the connections that are
   * sending into downloads. Node counts a connection as idle from `response.end()` on, and destroys it with its unsent
   * bytes. Node must still choose them, because only its parser knows whether a request has begun to arrive.
   */
  spareSending(server: IdleCloser): void {
    const closeIdle = server.closeIdleConnections?.bind(server);
    if (closeIdle === undefined) return;
    server.closeIdleConnections = () => {
      const originals = new Map<Closable, unknown>();
      for (const [socket, [first]] of this.#bySocket) {
        if (!first?.writableEnded || first.req?.httpVersionMajor !== 1) continue;
        originals.set(socket, Reflect.get(socket, 'destroy'));
        socket.destroy = () => this.#detachIfAnswered(socket);
      }
      try {
        closeIdle();
      } finally {
        for (const [socket, destroy] of originals) Object.assign(socket, { destroy });
      }
    };
  }

  lastOf(socket: Closable): Closable | undefined {
    return [...(this.#bySocket.get(socket) ?? [])].at(-1);
  }

  add(socket: Closable, response: Closable): void {
    if (socket.destroyed || response.destroyed) return;
    if (!this.#watched.has(socket)) this.#watch(socket);
    const responses = this.#bySocket.get(socket) ?? new Set();
    this.#bySocket.set(socket, responses.add(response));
    response.once('close', () => {
      // A download must be spared until its socket closes.
      if (isDownload(socket)) return;
      if (responses.delete(response) && responses.size === 0) this.#bySocket.delete(socket);
    });
  }

  destroy(): void {
    for (const responses of this.#bySocket.values()) for (const response of responses) response.destroy();
    for (const socket of this.#bySocket.keys()) if (isDownload(socket)) socket.destroy();
    this.#bySocket.clear();
  }

  /** The handler of a pipelined request may still be running. A later poll then comes back to this socket. */
  #detachIfAnswered(socket: Closable): void {
    const responses = [...(this.#bySocket.get(socket) ?? [])];
    if (isDownload(socket) || !responses.every((response) => response.writableEnded)) return;
    detachDownload(socket, responses);
  }

  /** A method of its own, so that the listener does not retain the socket's first response. */
  #watch(socket: Closable): void {
    this.#watched.add(socket);
    socket.once('close', () => {
      this.#bySocket.delete(socket);
      this.#onClosed?.(socket);
    });
  }
}
