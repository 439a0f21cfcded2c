import { inRootContext, monotonicNow, setImmediate } from '@coterie/system';
import { msgpackr } from '#libraries';
import { Connection, type OpenSocket } from '../connection/connection.js';
import { closeCodes } from '../wire/hello.js';
import type { Keepalive } from '../connection/keepalive.js';
import { checkFrame } from './check-frame.js';
import type { ClientPort } from './client-port.js';
import { messageSteps, type ClientShare } from './client-share.js';
import { CopiedMessage } from './copied-message.js';

type Listener = (message: unknown) => void;

/** A frame is one MessagePack array of messages. This header type allows any length. */
const array32 = 0xdd;
/** Messages share a frame up to this size. A larger one is sent alone, without another copy. */
const frameBytes = 64 << 10;
const backlogBytesMax = 256 << 20;
/** Paced messages wait while this many bytes of them are unsent. */
const pacedBytesMax = 1 << 20;
/** A connection has room for further responses while fewer bytes are unsent. Paced messages alone do not fill it. */
const roomBytes = 2 * pacedBytesMax;
/** A connection that holds less than this is read even if its account holds too much. */
const smallFrameBytes = 16 << 10;
/** The header of a client's ping or pong. */
const controlFrameBytes = 6;
/** The most waiting messages. Each watch has at most one, so only a client that has stopped reading gets there. */
const pacedMax = 65_536;
/** Incoming data is confirmed once this many bytes have arrived, and this many ms have passed, since the last time. */
const confirmBytes = 8 * 1024;
const confirmMs = 50;

/** The conditions under which a port closes itself. */
export interface PortOptions {
  /** The send backlog at which the remote end is disconnected for not reading. Default: several large responses. */
  readonly backlogBytesMax?: number;
  /** Detects a dead connection. */
  readonly keepalive: Keepalive;
  /** At a member, the limits of the client's account. */
  readonly share?: ClientShare;
  /** This many messages are sent without waiting for the end of the iteration. Not for a port that uses `pace`. */
  readonly frameMessagesMax?: number;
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
  readonly #ws: OpenSocket['ws'];
  readonly #options: PortOptions;
  readonly #packr = new (msgpackr().Packr)({ useRecords: false, moreTypes: false, copyBuffers: true });
  readonly #listeners: Readonly<Record<'message' | 'messageerror' | 'close', Set<Listener>>> = {
    message: new Set(),
    messageerror: new Set(),
    close: new Set(),
  };
  /** The messages of this event-loop iteration: copied if the port has a twin, otherwise packed. */
  #outbox: (Buffer | CopiedMessage)[] = [];
  /** The other end, if it is in this thread. */
  #twin: SocketPort | undefined;
  #offer: object | undefined;
  /** The bytes from the twin, the bytes that it has not handled yet, and when it will have. */
  readonly #direct = { read: 0, backlog: 0, handled: Promise.resolve() };
  readonly #paced = new Set<() => void>();
  /** The bytes of paced messages in the outbox, and in the socket's backlog. */
  readonly #pacedBytes = { outbox: 0, backlog: 0 };
  /** The bytes of all messages in the outbox and in the socket's backlog. */
  #unsent = 0;
  #room: Promise<void> | undefined;
  #onRoom: (() => void) | undefined;
  /** The bytes of the frame that is arriving, and of whole frames that wait for their account's turn. */
  readonly #received = { partial: 0, queued: 0 };
  #why: string | undefined;
  /** Set after a malformed frame. Those behind it are dropped. */
  #refused = false;
  #confirmed = { bytes: 0, atMs: 0 };

  constructor(socket: OpenSocket, options: PortOptions) {
    this.#socket = socket.socket;
    this.#ws = socket.ws;
    this.#options = options;
    this.#connection = new Connection(socket, options.keepalive, {
      message: (data) => this.#receive(data, data.length),
      closed: (why) => this.#closed(why),
    });
    // On a slow uplink, a client's probe waits behind its upload. An unsolicited pong shows that the member is reading.
    this.#socket.on('data', () => {
      const { bytes, atMs } = this.#confirmed;
      if (this.bytesRead - bytes < confirmBytes || monotonicNow() - atMs < confirmMs) return;
      this.#confirmed = { bytes: this.bytesRead, atMs: monotonicNow() };
      socket.ws.pong();
    });
    if (options.share === undefined) return;
    const received = this.#received;
    const control = ({ length }: Buffer): void => {
      received.partial = Math.max(0, received.partial - length - controlFrameBytes);
    };
    socket.ws.on('ping', control).on('pong', control);
    this.#socket.prependListener('data', ({ length }: Buffer) => (received.partial += length));
    this.#socket.on('data', this.#adjustReading);
  }

  /**
   * Makes both ends of one connection pass their messages in memory, under the same limits. The socket still carries
   * the pings and the close. Call it before either end has posted a message.
   */
  pair(twin: SocketPort): void {
    [this.#twin, twin.#twin] = [twin, this];
  }

  offer(engine: object): void {
    this.#offer = engine;
  }

  get offered(): object | undefined {
    const twin = this.#twin;
    if (twin === undefined || !this.#connection.open || !twin.#connection.open) return undefined;
    return this.#unsent + twin.#unsent === 0 ? twin.#offer : undefined;
  }

  get twinOffer(): object | undefined {
    return this.#twin && this.#twin.#offer;
  }

  asMessage(bytes: number, receive: () => void): void {
    const twin = this.#twin!;
    const standIn = new CopiedMessage(receive);
    standIn.length += bytes;
    if (twin.#why === undefined) twin.#enqueue(standIn);
  }

  /** Undefined while it is open. */
  get whyClosed(): string | undefined {
    return this.#why;
  }

  /** The bytes received, in frames of all kinds. */
  get bytesRead(): number {
    return this.#socket.bytesRead + this.#direct.read;
  }

  /** The bytes of earlier event-loop iterations that the socket has not sent yet. */
  get backlogBytes(): number {
    return this.#connection.backlogBytes + this.#direct.backlog;
  }

  on(event: 'message' | 'messageerror' | 'close', listener: Listener): this {
    this.#listeners[event].add(listener);
    return this;
  }

  /** @throws if the message cannot be serialized, such as a function or symbol */
  postMessage(message: unknown): void {
    if (this.#why !== undefined) return;
    // The packer reuses its buffer, so this copy is the only allocation. As an array of one, it is a complete frame.
    const packed = this.#twin
      ? new CopiedMessage(message)
      : Buffer.from(this.#packr.pack([message], msgpackr().RESET_BUFFER_MODE));
    this.#enqueue(packed);
  }

  #enqueue(packed: Buffer | CopiedMessage): void {
    if (this.#outbox.push(packed) === 1) setImmediate(() => this.#flush());
    this.#unsent += packed.length;
    if (packed.length >= smallFrameBytes) this.#options.share?.posted(packed.length);
    if (this.#outbox.length === this.#options.frameMessagesMax && !this.#twin) inRootContext(() => this.#flush());
  }

  room(): Promise<void> | undefined {
    if (this.#why !== undefined || (this.#unsent < roomBytes && this.#accountHasRoom())) return undefined;
    return (this.#room ??= new Promise((resolve) => (this.#onRoom = resolve)));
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

  #reportUnsent(): void {
    const { outbox, backlog } = this.#pacedBytes;
    this.#options.share?.sending(this, this.#why === undefined ? this.#unsent : 0, outbox + backlog);
  }

  #accountHasRoom(): boolean {
    const { share } = this.#options;
    if (share?.hasRoom !== false) return true;
    share.wait(this.#resumeSending);
    return false;
  }

  readonly #resumeSending = (): void => {
    if (this.#onRoom !== undefined && this.room() === undefined) {
      this.#onRoom();
      this.#room = this.#onRoom = undefined;
    }
    this.#postPaced();
  };

  /** Unread data waits in the kernel. */
  readonly #adjustReading = (): void => {
    const { share } = this.#options;
    if (share === undefined || this.#why !== undefined) return;
    const { partial, queued } = this.#received;
    const fits = share.receiving(this, partial + queued < smallFrameBytes ? 0 : partial + queued);
    const waits = !fits && partial >= smallFrameBytes;
    if (waits) share.wait(this.#adjustReading);
    if (waits || queued > 0) this.#ws.pause();
    else if (this.#ws.isPaused) this.#ws.resume();
  };

  #postPaced(): void {
    const bytes = this.#pacedBytes;
    for (const post of this.#paced) {
      if (bytes.outbox + bytes.backlog >= pacedBytesMax || !this.#accountHasRoom()) return;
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
    const total = packed.reduce((sum, { length }) => sum + length, 0);
    const sent = (): void => {
      this.#pacedBytes.backlog -= paced;
      this.#unsent -= total;
      this.#reportUnsent();
      this.#resumeSending();
    };
    for (let from = 0, to = 0; from < packed.length; from = to) {
      // One iteration's messages may exceed the remote frame limit.
      let bytes = packed[to++]!.length;
      while (to < packed.length && (bytes += packed[to]!.length) <= frameBytes) to++;
      const [frame, done] = [packed.slice(from, to), to === packed.length ? sent : undefined];
      if (this.#twin === undefined) this.#connection.send(joinFrames(frame as Buffer[]), done);
      else if (this.#connection.open) inRootContext(() => this.#handOver(this.#twin!, frame as CopiedMessage[], done));
    }
    if (this.backlogBytes > (this.#options.backlogBytesMax ?? backlogBytesMax))
      this.#connection.terminate('the far end does not take what it has asked for');
    this.#reportUnsent();
    if (this.#options.share?.overdrawn === true && this.#unsent - total - this.#pacedBytes.backlog > roomBytes)
      this.#connection.terminate('the account does not read its responses (limit unsentBytes)');
  }

  /** One frame at a time, as a socket is read, so that a burst does not queue ahead of all other connections. */
  #handOver(twin: SocketPort, frame: readonly CopiedMessage[], sent?: () => void): void {
    const bytes = frame.reduce((sum, { length }) => sum + length, 0);
    this.#direct.backlog += bytes;
    this.#direct.handled = this.#direct.handled.then(async () => {
      twin.#direct.read += bytes;
      await new Promise<void>((handled) => twin.#receive(frame, bytes, handled));
      this.#direct.backlog -= bytes;
      sent?.();
    });
  }

  #receive(data: Buffer | readonly CopiedMessage[], bytes: number, handled?: () => void): void {
    const { share } = this.#options;
    this.#received.partial = 0;
    this.#received.queued += bytes;
    const steps = this.#handle(data, bytes, handled);
    if (share !== undefined) share.handle(steps);
    else while (steps.next().done !== true);
  }

  *#handle(data: Buffer | readonly CopiedMessage[], bytes: number, handled?: () => void): Generator<number, void> {
    const fromClient = this.#options.share !== undefined;
    const dropped = (): boolean => this.#refused || this.#why !== undefined;
    try {
      if (dropped()) return;
      const packed = Buffer.isBuffer(data);
      if (packed && fromClient) checkFrame(data);
      const messages = packed ? (this.#packr.unpack(data) as readonly unknown[]) : data.map(({ message }) => message);
      yield 1 + (bytes >> 10);
      for (const message of messages) {
        if (dropped()) return;
        if (typeof message === 'function') (message as () => void)();
        else for (const listener of this.#listeners.message) listener(message);
        yield messageSteps;
      }
    } catch (error) {
      // A malformed or unexpected frame must never throw into the application.
      const reason = `a frame that cannot be read: ${error instanceof Error ? error.message : String(error)}`;
      this.#refused = true;
      // The reason of a close frame has at most 123 bytes.
      if (fromClient) this.#connection.close(closeCodes.malformed, reason.replace(/[^ -~]/g, '?').slice(0, 123));
      else this.#connection.terminate(reason);
    } finally {
      this.#received.queued -= bytes;
      handled?.();
      if (this.#ws.isPaused) this.#adjustReading();
    }
  }

  #closed(why: string): void {
    this.#why = why;
    this.#paced.clear();
    this.#outbox = [];
    this.#reportUnsent();
    this.#options.share?.receiving(this, 0);
    this.#resumeSending();
    for (const listener of this.#listeners.close) listener(undefined);
  }
}

/** Joins frames that have one message each, after a header of one byte. */
function joinFrames(frames: readonly Buffer[]): Buffer {
  if (frames.length === 1) return frames[0]!;
  let end = frames.reduce((sum, { length }) => sum + length - 1, 5);
  const joined = Buffer.allocUnsafe(end);
  // From the back, so that each frame overwrites the header of the next. A view of each would cost more than the copy.
  for (const frame of frames.toReversed()) {
    joined.set(frame, end - frame.length);
    end -= frame.length - 1;
  }
  joined[0] = array32;
  joined.writeUInt32BE(frames.length, 1);
  return joined;
}
