import { describeThrown } from '@coterie/errors';
import type { Socket } from 'node:net';
import { Duplex } from 'node:stream';
import { setTimeout } from '@coterie/system';

/** How long a stream may stay half-open after its input has ended. A closing WebSocket has no keepalive. */
const halfOpenMs = 500;

/** A failure of the application's network, as opposed to one of TLS or HTTP on top of it. */
export class StreamError extends Error {}

/** A stream or a listener may have the methods that decide whether it keeps the process alive. */
export type Holder = Partial<Record<'ref' | 'unref', () => unknown>>;

/** Like a `net.Socket`, it exists before it is connected, so dials over TCP and over streams share all their code. */
class StreamSocket extends Duplex {
  bytesRead = 0;
  connecting = true;
  #stream: (Duplex & Holder) | undefined;
  #hold: keyof Holder = 'ref';
  readonly #dial = new AbortController();
  readonly #opened: Promise<void>;

  constructor(open: (signal: AbortSignal) => Duplex | Promise<Duplex>) {
    super();
    // An unhandled 'error' would end the process.
    this.on('error', () => undefined).once('end', () => setTimeout(() => this.destroy(), halfOpenMs).unref());
    this.#opened = this.#open(open(this.#dial.signal)).catch(this.#fail);
  }

  readonly ref = (): unknown => this.#setHold('ref');
  readonly unref = (): unknown => this.#setHold('unref');
  readonly destroySoon = (): unknown => this.end(() => this.destroy());

  override _read(): void {
    this.#stream?.resume();
  }

  // A stream in memory may hand the very buffer to its reader, at once. So each write is copied and deferred.
  override _writev(chunks: { chunk: Buffer }[], done: () => void): void {
    const data = Buffer.concat(chunks.map(({ chunk }) => chunk));
    const written = (error: unknown): void => (error ? this.#fail(error) : done());
    this.#opened.then(() => this.#stream?.write(data, written)).catch(this.#fail);
  }

  override _final(done: () => void): void {
    this.#opened.then(() => this.#stream?.end(() => done())).catch(this.#fail);
  }

  override _destroy(error: Error | null, done: (error: Error | null) => void): void {
    if (this.#stream === undefined) this.#dial.abort();
    else this.#stream.destroy();
    done(error);
  }

  async #open(given: Duplex | Promise<Duplex>): Promise<void> {
    // An accepted stream needs its listeners before the next tick.
    const stream = given instanceof Promise ? await given : given;
    if (typeof stream?.write !== 'function' || typeof stream.pause !== 'function') throw new Error('not a Duplex');
    [this.#stream, this.connecting] = [stream.on('error', this.#fail), false];
    if (this.destroyed) stream.destroy();
    if (stream.destroyed) throw stream.errored ?? new Error('it is closed');
    this.#setHold(this.#hold);
    // ws does this only for the socket that it sees. Nagle's algorithm would delay small messages.
    (stream as Partial<Socket>).setNoDelay?.(true);
    // After an orderly end, what is buffered here must still be read.
    stream.on('end', () => this.push(null)).on('close', () => stream.readableEnded || this.destroy());
    stream.resume().on('data', (chunk: Buffer) => {
      this.bytesRead += chunk.length;
      if (!this.push(chunk)) stream.pause();
    });
  }

  #setHold(hold: keyof Holder): void {
    this.#hold = hold;
    this.#stream?.[hold]?.();
  }

  readonly #fail = (cause: unknown): void => {
    const { code, message = describeThrown(cause) } = Object(cause) as Partial<NodeJS.ErrnoException>;
    // A reset of an open stream is how the other end rejects a handshake, and is diagnosed as on TCP.
    const Failure = !this.connecting && (code === 'ECONNRESET' || code === 'EPIPE') ? Error : StreamError;
    this.destroy(Object.assign(new Failure(`the stream failed: ${message}`, { cause }), { code }));
  };
}

/**
 * Gives any Duplex the part of `net.Socket` that this package, `node:http` and `ws` use. The result has no address,
 * so it never counts as loopback, even if the Duplex is a TCP socket.
 *
 * @param open must not throw synchronously
 */
export function socketOver(open: (signal: AbortSignal) => Duplex | Promise<Duplex>): Socket {
  return new StreamSocket(open) as unknown as Socket;
}

/** The result of `socketOver` below an open TLS socket, or else `socket` itself. Node has no public way to get it. */
export function streamBeneath(socket: Socket): Socket {
  return (socket as { _handle?: { _parentWrap?: { stream?: Socket } } })._handle?._parentWrap?.stream ?? socket;
}
