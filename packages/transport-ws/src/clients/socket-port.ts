import { monotonicNow, setImmediate } from '@coterie/system';
import { msgpackr } from '#libraries';
import { Connection, type OpenSocket } from '../connection/connection.js';
import { closeCodes } from '../wire/hello.js';
import type { Keepalive } from '../connection/keepalive.js';
import type { ClientPort } from './client-port.js';

type Listener = (message: unknown) => void;

/** A frame is one MessagePack array of messages. This header type allows any length. */
const array32 = 0xdd;
/** Messages share a frame up to this size. */
const frameBytes = 1 << 20;
/** Paced messages wait while this many bytes of them are unsent. */
const pacedBytesMax = 1 << 20;
/** The most waiting messages. Each watch has at most one, so only a client that has stopped reading gets there. */
const pacedMax = 65_536;
/** Incoming data is confirmed once this many bytes have arrived, and this many ms have passed, since the last time. */
const confirmBytes = 8 * 1024;
const confirmMs = 50;

/** The conditions under which a port closes itself. */
export interface PortOptions {
  /** The send backlog at which the remote end is disconnected for not reading. */
  readonly backlogBytesMax: number;
  /** Detects a dead connection. */
  readonly keepalive: Keepalive;
}

/**
 * A `MessagePort` over a WebSocket. Messages arrive in order, and those of one event-loop iteration share a frame.
 *
 * Incoming messages are plain data of any shape. The handler must validate them.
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
  /** The packed messages of this event-loop iteration. */
  #outbox: Buffer[] = [];
  readonly #paced = new Set<() => void>();
  /** The bytes of paced messages in the outbox, and in the socket's backlog. */
  readonly #pacedBytes = { outbox: 0, backlog: 0 };
  #why: string | undefined;
  #confirmed = { bytes: 0, atMs: 0 };

  constructor(socket: OpenSocket, options: PortOptions) {
    this.#socket = socket.socket;
    this.#options = options;
    this.#connection = new Connection(socket, options.keepalive, {
      message: (data) => this.#receive(data),
      closed: (why) => this.#closed(why),
    });
    // On a slow uplink, a client's probe waits behind its upload. An unsolicited pong shows that the member is reading.
    this.#socket.on('data', () => {
      const { bytes, atMs } = this.#confirmed;
      if (this.bytesRead - bytes < confirmBytes || monotonicNow() - atMs < confirmMs) return;
      this.#confirmed = { bytes: this.bytesRead, atMs: monotonicNow() };
      socket.ws.pong();
    });
  }

  /** Undefined while it is open. */
  get whyClosed(): string | undefined {
    return this.#why;
  }

  /** The bytes received, in frames of all kinds. */
  get bytesRead(): number {
    return this.#socket.bytesRead;
  }

  /** The bytes of earlier event-loop iterations that the socket has not sent yet. */
  get backlogBytes(): number {
    return this.#connection.backlogBytes;
  }

  on(event: 'message' | 'messageerror' | 'close', listener: Listener): this {
    this.#listeners[event].add(listener);
    return this;
  }

  /** @throws if the message cannot be serialized, such as a function or symbol */
  postMessage(message: unknown): void {
    if (this.#why !== undefined) return;
    // Copied, because the packer reuses its buffer.
    if (this.#outbox.push(Buffer.from(this.#packr.pack(message))) === 1) setImmediate(() => this.#flush());
  }

  pace(post: () => void): void {
    if (this.#why === undefined) this.#paced.add(post);
    if (this.#paced.size > pacedMax) this.terminate('the far end does not take what it has asked for');
    this.#postPaced();
  }

  /** Closes after sending the messages already posted. */
  close(): void {
    if (this.#why !== undefined) return;
    this.#flush();
    this.#connection.close(closeCodes.closing, 'done');
  }

  /** Closes immediately, for a remote end that does not respond. */
  terminate(reason: string): void {
    this.#connection.terminate(reason);
  }

  ref(): void {
    this.#socket.ref();
  }

  unref(): void {
    this.#socket.unref();
  }

  #postPaced(): void {
    const bytes = this.#pacedBytes;
    for (const post of this.#paced) {
      if (bytes.outbox + bytes.backlog >= pacedBytesMax) return;
      this.#paced.delete(post);
      const at = this.#outbox.length;
      post();
      bytes.outbox += this.#outbox[at]?.length ?? 0;
    }
  }

  #flush(): void {
    const packed = this.#outbox;
    this.#outbox = [];
    const paced = this.#pacedBytes.outbox;
    this.#pacedBytes.outbox = 0;
    this.#pacedBytes.backlog += paced;
    const sent = (): void => {
      this.#pacedBytes.backlog -= paced;
      this.#postPaced();
    };
    for (let from = 0, to = 0; from < packed.length; from = to) {
      // One iteration's messages may exceed the remote frame limit.
      for (let bytes = 0; to < packed.length && (to === from || bytes < frameBytes); to++) bytes += packed[to]!.length;
      const head = Buffer.alloc(5);
      head[0] = array32;
      head.writeUInt32BE(to - from, 1);
      this.#connection.send(
        Buffer.concat([head, ...packed.slice(from, to)]),
        paced > 0 && to === packed.length ? sent : undefined,
      );
    }
    if (this.#connection.backlogBytes > this.#options.backlogBytesMax)
      this.#connection.terminate('the far end does not take what it has asked for');
  }

  #receive(data: Buffer): void {
    try {
      const messages = this.#packr.unpack(data) as readonly unknown[];
      for (const message of messages) for (const listener of this.#listeners.message) listener(message);
    } catch (error) {
      // A malformed or unexpected frame must never throw into the application.
      this.#connection.terminate(`a frame that cannot be read: ${String(error)}`);
    }
  }

  #closed(why: string): void {
    this.#why = why;
    this.#paced.clear();
    this.#outbox = [];
    for (const listener of this.#listeners.close) listener(undefined);
  }
}
