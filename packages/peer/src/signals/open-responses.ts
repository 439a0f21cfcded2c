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
  /** The sockets to close after their last response. */
  readonly #closing = new WeakSet<Closable>();
  /** When `destroySending` first found each response being sent. */
  readonly #sendingSinceMs = new WeakMap<OpenResponse, number>();
  readonly #onClosed: ((socket: object) => void) | undefined;

  /** @param onClosed receives each socket that closes. It saves a listener, of which Node warns beyond ten. */
  constructor(onClosed?: (socket: object) => void) {
    this.#onClosed = onClosed;
  }

  get isEmpty(): boolean {
    return this.#bySocket.size === 0;
  }

  /**
   * From now on, the server's `closeIdleConnections`, which its `close` also calls, lets the connections that are
   * sending finish first. Node counts a connection as idle from `response.end()` on, and destroys it with its unsent
   * bytes. Node must still choose the others, because only its parser knows whether a request has begun to arrive.
   */
  spareSending(server: IdleCloser): void {
    const closeIdle = server.closeIdleConnections?.bind(server);
    if (closeIdle === undefined) return;
    server.closeIdleConnections = () => {
      const restores = this.#sending().map(([socket]) => this.#deferDestroy(socket));
      try {
        closeIdle();
      } finally {
        for (const restore of restores) restore();
      }
    };
  }

  /**
   * Cuts off the responses that have ended, but are still being sent.
   *
   * @param afterMs spares each response for this long after the first call that found it, so the caller must poll
   * @returns their number
   */
  destroySending(afterMs = 0): number {
    const nowMs = performance.now();
    let count = 0;
    for (const [socket, response] of this.#sending()) {
      const sinceMs = this.#sendingSinceMs.get(response) ?? nowMs;
      this.#sendingSinceMs.set(response, sinceMs);
      if (nowMs - sinceMs < afterMs) continue;
      socket.destroy();
      count++;
    }
    return count;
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
      if (!responses.delete(response) || responses.size > 0) return;
      this.#bySocket.delete(socket);
      if (this.#closing.has(socket)) socket.destroy();
    });
  }

  destroy(): void {
    for (const responses of this.#bySocket.values()) for (const response of responses) response.destroy();
    this.#bySocket.clear();
  }

  /** The HTTP/1 connections with a response that has ended, but has not been written to the kernel in full. */
  #sending(): [socket: Closable, response: OpenResponse][] {
    const sending: [Closable, OpenResponse][] = [];
    for (const [socket, [first]] of this.#bySocket)
      if (!socket.destroyed && first?.writableEnded && first.req?.httpVersionMajor === 1) sending.push([socket, first]);
    return sending;
  }

  /** Makes `socket.destroy()` take effect after the last response. @returns a function that restores the method */
  #deferDestroy(socket: Closable): () => void {
    const destroy: unknown = Reflect.get(socket, 'destroy');
    socket.destroy = () => this.#closing.add(socket);
    return () => void Object.assign(socket, { destroy });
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
