import type { Socket } from 'node:net';
import { Duplex } from 'node:stream';
import { setImmediate, type Pacer } from '@coterie/system';
import { authorityRepair, prefaceBytes } from './first-request.js';

const resetStream = 3;
/** The frames that Node receives at a time. */
const sliceFrames = 128;
/** Output up to this size waits one event-loop iteration for more. */
const heldBytesMax = 2 << 10;

/**
 * A connection as Node's HTTP/2 server sees it. Given the socket itself, Node handles up to 2 MiB of frames without a
 * pause, which can be 150,000 new streams. This passes them on in slices, and connections take turns. It reads only
 * the length and the type of each frame (RFC 9113 §4.1).
 */
export class PacedSocket extends Duplex {
  readonly #socket: Socket;
  readonly #pacer: Pacer;
  readonly #onReset: () => void;
  #resume: (() => void) | undefined;
  /** Bytes until the next frame, the bytes of its length that were seen, and their value. */
  #skip = prefaceBytes;
  #seen = 0;
  #length = 0;

  /** @param onReset is called before Node receives a RST_STREAM frame */
  constructor(socket: Socket, pacer: Pacer, onReset: () => void) {
    super({ allowHalfOpen: false });
    this.#socket = socket;
    this.#pacer = pacer;
    this.#onReset = onReset;
    const repaired = authorityRepair();
    socket.on('data', (chunk: Buffer) => void this.#forward(repaired(chunk)));
    socket.once('close', () => this.destroy()).resume();
  }

  override _read(): void {
    this.#resume?.();
  }

  /** Node writes trailers one iteration after their response. Sending both at once saves a system call and a packet. */
  override _writev(chunks: readonly { readonly chunk: Buffer }[], done: (error?: Error | null) => void): void {
    const [socket, bytes] = [this.#socket, Buffer.concat(chunks.map(({ chunk }) => chunk))];
    if (socket.writableLength + bytes.length > heldBytesMax) {
      socket.write(bytes, done);
      socket.uncork();
      return;
    }
    if (socket.writableCorked === 0) {
      socket.cork();
      // The first immediate still runs in this iteration.
      setImmediate(() => setImmediate(() => socket.uncork()));
    }
    socket.write(bytes);
    done();
  }

  override _final(done: () => void): void {
    this.#socket.end(done);
  }

  override _destroy(error: Error | null, done: (error: Error | null) => void): void {
    this.#socket.uncork();
    this.#socket.destroy();
    done(error);
  }

  async #forward(chunk: Buffer): Promise<void> {
    for (let at = 0; at < chunk.length && !this.destroyed;) {
      const turn = this.#pacer.turn();
      if (turn !== undefined) await this.#pausedFor(turn);
      const slice = chunk.subarray(at, (at = this.#endOfSlice(chunk, at)));
      // Node stops reading while the client does not read.
      if (!this.push(slice)) await this.#pausedFor(new Promise((resolve) => (this.#resume = resolve)));
      // Node starts the slice's calls in the next tick, and their time must count before the next slice.
      else if (at < chunk.length) await this.#pausedFor(new Promise((resolve) => process.nextTick(resolve)));
    }
    this.#socket.resume();
  }

  #pausedFor(event: Promise<void>): Promise<void> {
    this.#socket.pause();
    return event;
  }

  #endOfSlice(chunk: Buffer, from: number): number {
    let at = from;
    for (let frames = 0; at < chunk.length && frames < sliceFrames;) {
      if (this.#skip > 0) {
        const skipped = Math.min(this.#skip, chunk.length - at);
        at += skipped;
        this.#skip -= skipped;
      } else if (this.#seen++ < 3) this.#length = (this.#length << 8) | chunk[at++]!;
      else {
        if (chunk[at++] === resetStream) this.#onReset();
        // The flags and the stream's id precede the payload.
        [this.#skip, this.#seen, this.#length] = [5 + this.#length, 0, 0];
        frames++;
      }
    }
    return at;
  }
}
