/** A socket or a response. */
interface Closable {
  readonly destroyed: boolean;
  once(event: 'close', listener: () => void): unknown;
  destroy(): unknown;
}

/** The requests that a server has not answered. A pipelined response never emits `close` if its client leaves. */
export class OpenResponses {
  readonly #bySocket = new Map<Closable, Set<Closable>>();
  readonly #watched = new WeakSet<Closable>();
  readonly #onClosed: ((socket: object) => void) | undefined;

  /** @param onClosed receives each socket that closes. It saves a listener, of which Node warns beyond ten. */
  constructor(onClosed?: (socket: object) => void) {
    this.#onClosed = onClosed;
  }

  get isEmpty(): boolean {
    return this.#bySocket.size === 0;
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
      if (responses.delete(response) && responses.size === 0) this.#bySocket.delete(socket);
    });
  }

  destroy(): void {
    for (const responses of this.#bySocket.values()) for (const response of responses) response.destroy();
    this.#bySocket.clear();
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
