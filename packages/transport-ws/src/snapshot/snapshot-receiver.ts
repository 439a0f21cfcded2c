import { once } from 'node:events';
import type { SnapshotMeta, SnapshotSink, TransportPeer } from '@coterie/raft';
import { Connection, type OpenSocket } from '../connection/connection.js';
import type { Keepalive } from '../connection/keepalive.js';
import { closeCodes } from '../wire/hello.js';
import { Mailbox } from './mailbox.js';
import type { CompleteOptions } from '../options.js';
import { malformed } from '../wire/strict-reader.js';
import {
  decodeSenderMessage,
  encodeReceiverMessage,
  maxChunksInFlight,
  type ReceiverMessage,
  type SenderMessage,
} from './snapshot-wire.js';
import { clearInterval, setInterval } from '@coterie/system';

export interface SnapshotReceiverHost {
  readonly options: CompleteOptions;
  readonly keepalive: Keepalive;
  onSnapshot(peer: TransportPeer, meta: SnapshotMeta, signal: AbortSignal): Promise<SnapshotSink>;
}

/** The number of `busy` messages per stall timeout while the disk is working. */
const busyPerStall = 4;

/** Receives one snapshot from one connection, and commits or aborts its sink. */
export class SnapshotReceiver {
  readonly #host: SnapshotReceiverHost;
  readonly #peer: TransportPeer;
  readonly #connection: Connection;
  readonly #inbox: Mailbox<SenderMessage>;
  readonly #gone = new AbortController();
  readonly #before: Promise<void>;
  #queuedBytes = 0;
  #entered = false;
  /** Resolves when the sink is no longer in use. Never rejects. */
  readonly finished: Promise<void>;

  /** @param before the end of the peer's previous transfer, whose sink may hold the same files */
  constructor(host: SnapshotReceiverHost, peer: TransportPeer, socket: OpenSocket, before: Promise<void>) {
    this.#host = host;
    this.#peer = peer;
    this.#before = before;
    this.#inbox = new Mailbox(host.options.limits.snapshotStallMs);
    this.#connection = new Connection(socket, host.keepalive, {
      message: (frame) => this.#message(frame),
      closed: (why) => this.#cancel(why),
    });
    this.finished = this.#run();
  }

  /** Whether it has started, after waiting for the previous transfer. */
  get entered(): boolean {
    return this.#entered;
  }

  /** Resolves when the peer's next transfer may open its sink. A receiver that never started passes on `before`. */
  get freed(): Promise<void> {
    return this.#entered ? this.finished : this.#before;
  }

  stop(why: string): void {
    this.#cancel(why);
    this.#connection.terminate(why);
  }

  #cancel(why: string): void {
    this.#gone.abort();
    this.#inbox.close(why);
  }

  #message(frame: Buffer): void {
    const { snapshotWindowBytes } = this.#host.options.limits;
    try {
      const note = decodeSenderMessage(frame, snapshotWindowBytes);
      if (note.type === 'chunk') this.#queuedBytes += note.data.length;
      if (this.#queuedBytes > snapshotWindowBytes) malformed('more bytes on the way than the window allows');
      // Apart from chunks, a sender has at most one message in flight.
      if (this.#inbox.length > maxChunksInFlight) malformed('too many chunks on the way');
      this.#inbox.put(note);
    } catch (error) {
      this.#warn(String(error), 'snapshot transfer broke');
      this.stop(String(error));
    }
  }

  async #run(): Promise<void> {
    try {
      // If the previous transfer is stuck on its disk, abandoned receivers must not pile up behind it.
      await Promise.race([this.#before, once(this.#gone.signal, 'abort')]);
      if (this.#gone.signal.aborted) throw new Error('the sender is gone');
      this.#entered = true;
      await this.#receive();
      this.#tell({ type: 'done' });
      this.#connection.close(closeCodes.done, 'done');
    } catch (error) {
      this.#warn(error instanceof Error ? error.message : String(error), 'snapshot not taken');
      // The cause is not sent, because it may contain local paths.
      this.#tell({ type: 'refused', reason: 'the receiver could not take it' });
      this.#connection.close(closeCodes.done, 'refused');
    }
  }

  async #receive(): Promise<void> {
    const begin = await this.#inbox.take();
    if (begin.type !== 'begin') return malformed(`a transfer that begins with '${begin.type}'`);
    const sink = await this.#busyWhile(() => this.#host.onSnapshot(this.#peer, begin.meta, this.#gone.signal));
    try {
      await this.#fill(sink, begin.size);
    } catch (error) {
      await sink.abort().catch((cause: unknown) => this.#warn(String(cause), 'snapshot sink failed to abort'));
      throw error;
    }
    // A commit runs to its end even if the sender disconnects.
    await this.#busyWhile(() => sink.commit());
  }

  async #fill(sink: SnapshotSink, size: number): Promise<void> {
    let written = sink.offset;
    if (!Number.isSafeInteger(written) || written < 0 || written > size) {
      throw new Error(`the sink stands at ${written} of ${size} bytes`);
    }
    this.#tell({ type: 'go', offset: written, windowBytes: this.#host.options.limits.snapshotWindowBytes });
    for (;;) {
      const note = await this.#inbox.take();
      if (note.type === 'begin') malformed('a second beginning');
      if (note.type === 'end') break;
      if (written + note.data.length > size) malformed('more bytes than announced');
      await this.#busyWhile(() => sink.write(note.data));
      this.#queuedBytes -= note.data.length;
      written += note.data.length;
      if (this.#gone.signal.aborted) throw new Error('the sender is gone');
      this.#tell({ type: 'written', through: written });
    }
    if (written !== size) malformed(`ended after ${written} of ${size} bytes`);
  }

  /** Sends `busy` periodically, so that the sender does not time out on a slow disk. */
  async #busyWhile<T>(work: () => Promise<T>): Promise<T> {
    const everyMs = Math.ceil(this.#host.options.limits.snapshotStallMs / busyPerStall);
    const timer = setInterval(() => this.#tell({ type: 'busy' }), everyMs).unref();
    try {
      return await work();
    } finally {
      clearInterval(timer);
    }
  }

  #warn(error: string, message: string): void {
    this.#host.options.logger.warn({ peer: this.#peer.name, error }, message);
  }

  #tell(note: ReceiverMessage): void {
    this.#connection.send(encodeReceiverMessage(note));
  }
}
