import { once } from 'node:events';
import { connect, createServer, type AddressInfo, type Socket } from 'node:net';
import { pause } from './transport-ends.js';

/** A direction of a connection, named by the end that receives. */
export type Direction = 'listener' | 'dialer';

/** A slow link delivers pieces of this size, so that the receiver sees steady progress. */
const pieceBytes = 4096;

/** Forwards connections to a port on loopback, and can make them slow or silent. */
export class TcpRelay {
  /** The delay that each byte causes. */
  msPerByte = 0;
  readonly #server = createServer((socket) => this.#accept(socket));
  readonly #target: number;
  readonly #sockets = new Set<Socket>();
  /** The silent directions of each open connection. */
  readonly #connections = new Set<Set<Direction>>();

  constructor(target: number) {
    this.#target = target;
  }

  /** The number of open connections. */
  get connections(): number {
    return this.#connections.size;
  }

  /** @returns the relay's address */
  async listen(): Promise<string> {
    await once(this.#server.listen({ port: 0, host: '127.0.0.1', exclusive: true }), 'listening');
    return `ws://127.0.0.1:${(this.#server.address() as AddressInfo).port}`;
  }

  /** The open connections stay open, but deliver nothing more in these directions. New connections work. */
  silence(directions: readonly Direction[]): void {
    for (const silent of this.#connections) for (const direction of directions) silent.add(direction);
  }

  async close(): Promise<void> {
    for (const socket of this.#sockets) socket.destroy();
    await once(this.#server.close(), 'close');
  }

  #accept(dialer: Socket): void {
    const listener = connect(this.#target, '127.0.0.1');
    const silent = new Set<Direction>();
    this.#connections.add(silent);
    for (const socket of [dialer, listener]) {
      this.#sockets.add(socket);
      socket.setNoDelay().on('error', () => undefined);
    }
    const ended = (): void => {
      // On a silent connection, the other end does not learn of a close either.
      if (silent.size > 0) return;
      this.#connections.delete(silent);
      dialer.destroy();
      listener.destroy();
    };
    this.#forward(dialer, listener, () => silent.has('listener')).then(ended, ended);
    this.#forward(listener, dialer, () => silent.has('dialer')).then(ended, ended);
  }

  async #forward(from: Socket, to: Socket, isSilent: () => boolean): Promise<void> {
    for await (const chunk of from as AsyncIterable<Buffer>) {
      for (let at = 0; at < chunk.length && !isSilent() && !to.destroyed; at += pieceBytes) {
        const piece = chunk.subarray(at, at + pieceBytes);
        to.write(piece);
        if (this.msPerByte > 0) await pause(piece.length * this.msPerByte);
      }
    }
  }
}
