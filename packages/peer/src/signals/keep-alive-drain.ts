import type { ServerResponse } from 'node:http';
import type { Socket } from 'node:net';

/** A connection with a request within this time is likely to get another one. */
const recentMs = 1000;

/**
 * Ends a server's kept-alive connections with `Connection: close`. Closing one between two requests would reset the
 * next request, which may be on its way already.
 */
export class KeepAliveDrain {
  /** The open connections whose clients may send another request, with the time of their last one. */
  readonly #reusable = new Map<Socket, number>();
  readonly #lastOpenResponse: (socket: Socket) => ServerResponse | undefined;
  #started = false;

  constructor(lastOpenResponse: (socket: Socket) => ServerResponse | undefined) {
    this.#lastOpenResponse = lastOpenResponse;
  }

  get isDone(): boolean {
    return this.#reusable.size === 0;
  }

  start(): void {
    this.#started = true;
    for (const [socket, atMs] of this.#reusable) {
      const response = this.#lastOpenResponse(socket);
      if (response?.headersSent === false) this.#endWith(socket, response);
      else if (performance.now() - atMs > recentMs) this.#reusable.delete(socket);
    }
  }

  forget(socket: Socket): void {
    this.#reusable.delete(socket);
  }

  add(socket: Socket, response: ServerResponse): void {
    if (this.#started) this.#endWith(socket, response);
    // This includes HTTP/2, which has GOAWAY instead.
    if (response.shouldKeepAlive && !socket.destroyed) this.#reusable.set(socket, performance.now());
  }

  #endWith(socket: Socket, response: ServerResponse): void {
    // Node then adds the header itself, and the application's headers stay as they are.
    response.shouldKeepAlive = false;
    this.#reusable.delete(socket);
  }
}
