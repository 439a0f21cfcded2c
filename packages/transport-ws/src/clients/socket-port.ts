import { setImmediate } from '@coterie/system';
import { msgpackr } from '#libraries';
import { Connection, type OpenSocket } from '../connection/connection.js';
import { closeCodes } from '../wire/hello.js';
import type { Keepalive } from '../connection/keepalive.js';
import type { ClientPort } from './client-port.js';

type Listener = (message: unknown) => void;

/** A frame is one MessagePack array of messages; this is the head of one with any number of them. */
const array32 = 0xdd;
/** Messages share a frame up to this size. */
const frameBytes = 1 << 20;

/** How a port ends that is open for ever otherwise. */
export interface PortOptions {
  /** Bytes on their way to the far end beyond which it is given up: it does not read. */
  readonly backlogBytesMax: number;
  /** Asks for signs of life. */
  readonly keepalive: Keepalive;
}

/**
 * A `MessagePort` over a WebSocket: data of any shape, in order, those of one turn of the event loop in one frame.
 *
 * What arrives is data and nothing else, but of any shape: whoever serves calls checks them.
 */
export class SocketPort implements ClientPort {
  readonly packs = true;
  readonly #connection: Connection;
  readonly #socket: OpenSocket['socket'];
  readonly #options: PortOptions;
  readonly #packr = new (msgpackr().Packr)({ useRecords: false, moreTypes: false, copyBuffers: true });
  readonly #listeners: Readonly<Record<'message' | 'messageerror' | 'close', Set<Listener>>> = {
    message: new Set(),
    messageerror: new Set(),
    close: new Set(),
  };
  /** Packed messages of this turn. */
  #outbox: Buffer[] = [];
  #why: string | undefined;

  constructor(socket: OpenSocket, options: PortOptions) {
    this.#socket = socket.socket;
    this.#options = options;
    this.#connection = new Connection(socket, {
      message: (data) => this.#receive(data),
      closed: (why) => this.#closed(why),
    });
    options.keepalive.add(this.#connection);
  }

  /** Undefined while it is open. */
  get whyClosed(): string | undefined {
    return this.#why;
  }

  /** Of all frames, of whatever kind. */
  get bytesRead(): number {
    return this.#socket.bytesRead;
  }

  on(event: 'message' | 'messageerror' | 'close', listener: Listener): this {
    this.#listeners[event].add(listener);
    return this;
  }

  /** @throws where the message cannot be packed: functions, symbols */
  postMessage(message: unknown): void {
    if (this.#why !== undefined) return;
    // Its own memory: the packer uses its buffer again.
    if (this.#outbox.push(Buffer.from(this.#packr.pack(message))) === 1) setImmediate(() => this.#flush());
  }

  /** What was posted before goes out first. */
  close(): void {
    if (this.#why !== undefined) return;
    this.#flush();
    this.#connection.close(closeCodes.closing, 'done');
  }

  /** At once: the far end does not answer. */
  terminate(reason: string): void {
    this.#connection.terminate(reason);
  }

  ref(): void {
    this.#socket.ref();
  }

  unref(): void {
    this.#socket.unref();
  }

  #flush(): void {
    const packed = this.#outbox;
    this.#outbox = [];
    for (let from = 0, to = 0; from < packed.length; from = to) {
      // What comes in one turn may be more than the far end takes at once.
      for (let bytes = 0; to < packed.length && (to === from || bytes < frameBytes); to++) bytes += packed[to]!.length;
      const head = Buffer.alloc(5);
      head[0] = array32;
      head.writeUInt32BE(to - from, 1);
      this.#connection.send(Buffer.concat([head, ...packed.slice(from, to)]));
    }
    if (this.#connection.backlogBytes > this.#options.backlogBytesMax)
      this.#connection.terminate('the far end does not take what it has asked for');
  }

  #receive(data: Buffer): void {
    try {
      const messages = this.#packr.unpack(data) as readonly unknown[];
      for (const message of messages) for (const listener of this.#listeners.message) listener(message);
    } catch (error) {
      // No frame of theirs, be it malformed or of a shape that nobody expects, may throw into the process.
      this.#connection.terminate(`a frame that cannot be read: ${String(error)}`);
    }
  }

  #closed(why: string): void {
    this.#why = why;
    this.#options.keepalive.remove(this.#connection);
    this.#outbox = [];
    for (const listener of this.#listeners.close) listener(undefined);
  }
}
