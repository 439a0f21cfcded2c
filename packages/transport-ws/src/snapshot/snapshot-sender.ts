import type { SnapshotMeta, SnapshotSource, TransportPeer } from '@coterie/raft';
import { Backoff, pause } from '@coterie/system';
import { Connection, type OpenSocket } from '../connection/connection.js';
import type { Keepalive } from '../connection/keepalive.js';
import { closeCodes } from '../wire/hello.js';
import { Mailbox, MailboxClosed } from './mailbox.js';
import type { CompleteOptions } from '../options.js';
import {
  decodeReceiverMessage,
  encodeBegin,
  encodeChunk,
  encodeEnd,
  maxChunksInFlight,
  type ReceiverMessage,
} from './snapshot-wire.js';

export interface SnapshotSenderHost {
  readonly options: CompleteOptions;
  readonly keepalive: Keepalive;
  dial(peer: TransportPeer, signal: AbortSignal): Promise<OpenSocket>;
}

interface Transfer {
  readonly peer: TransportPeer;
  readonly meta: SnapshotMeta;
  readonly source: SnapshotSource;
  readonly signal: AbortSignal;
}

/** A failure that a retry cannot fix, such as a refusal or an unreadable source. */
class PermanentError extends Error {}

/** The limit on unread receiver messages: one acknowledgement per chunk in flight, plus `busy` messages. */
const maxQueuedMessages = 2 * maxChunksInFlight;

/**
 * Sends one snapshot on its own connection, so that heartbeats never wait behind it.
 *
 * The receiver's window limits the bytes that its sink has not written yet. If a connection breaks after some progress,
 * a new one resumes at the new sink's offset.
 *
 * @returns whether the receiver committed the snapshot
 */
export async function sendSnapshot(host: SnapshotSenderHost, transfer: Transfer): Promise<boolean> {
  const { limits, logger, random } = host.options;
  const backoff = new Backoff(limits.backoffBaseMs, limits.backoffCapMs);
  let furthest = 0;
  for (let attempt = 1; ; attempt++) {
    const current = new TransferAttempt(host, transfer);
    try {
      await current.run();
      return true;
    } catch (error) {
      const { peer, meta } = transfer;
      logger.warn(
        { peer: peer.name, index: meta.index, written: current.written, error: String(error) },
        'snapshot transfer broke',
      );
      const further = current.written > furthest;
      furthest = Math.max(furthest, current.written);
      if (error instanceof PermanentError || transfer.signal.aborted || !further || attempt >= limits.snapshotAttempts)
        return false;
    }
    await pause(random.nextInt(backoff.next() + 1), { signal: transfer.signal, ref: false });
  }
}

/** One connection of a transfer. */
class TransferAttempt {
  readonly #host: SnapshotSenderHost;
  readonly #transfer: Transfer;
  readonly #inbox: Mailbox<ReceiverMessage>;
  /** Bytes that the receiver's sink has written, those of earlier connections included. */
  written = 0;
  #chunksInFlight = 0;

  constructor(host: SnapshotSenderHost, transfer: Transfer) {
    this.#host = host;
    this.#transfer = transfer;
    this.#inbox = new Mailbox(host.options.limits.snapshotStallMs);
  }

  async run(): Promise<void> {
    const { peer, signal } = this.#transfer;
    const connection = this.#connect(await this.#host.dial(peer, signal));
    const abort = (): void => this.#inbox.close('aborted');
    signal.addEventListener('abort', abort, { once: true });
    try {
      if (signal.aborted) throw new MailboxClosed('aborted');
      await this.#send(connection);
      connection.close(closeCodes.done, 'done');
    } finally {
      signal.removeEventListener('abort', abort);
      if (connection.open) connection.terminate('transfer over');
    }
  }

  #connect(socket: OpenSocket): Connection {
    return new Connection(socket, this.#host.keepalive, {
      message: (frame) => {
        try {
          this.#inbox.put(decodeReceiverMessage(frame));
          if (this.#inbox.length > maxQueuedMessages) throw new Error('too many notes');
        } catch (error) {
          this.#inbox.close(String(error));
        }
      },
      closed: (why) => this.#inbox.close(why),
    });
  }

  async #send(connection: Connection): Promise<void> {
    const { meta, source } = this.#transfer;
    const { size } = source;
    const { snapshotChunkBytes, snapshotWindowBytes } = this.#host.options.limits;
    connection.send(encodeBegin(meta, size));
    const go = await this.#next('go');
    if (go.offset > size || go.windowBytes < 1) throw new PermanentError('the receiver answered nonsense');
    this.written = go.offset;
    const windowBytes = Math.min(go.windowBytes, snapshotWindowBytes);
    const chunkBytes = Math.min(snapshotChunkBytes, windowBytes);
    for (let sent = go.offset; sent < size;) {
      const length = Math.min(chunkBytes, size - sent);
      while (sent + length - this.written > windowBytes || this.#chunksInFlight >= maxChunksInFlight)
        await this.#progress(sent);
      const chunk = await this.#read(sent, length);
      connection.send(encodeChunk(chunk));
      sent += chunk.length;
      this.#chunksInFlight++;
    }
    while (this.written < size) await this.#progress(size);
    connection.send(encodeEnd());
    await this.#next('done');
  }

  async #progress(sent: number): Promise<void> {
    const { through } = await this.#next('written');
    if (through <= this.written || through > sent) throw new PermanentError('the receiver counts wrongly');
    this.written = through;
    this.#chunksInFlight--;
  }

  /** An abort waits for a pending read: the caller closes the source next, and its file descriptor could be reused. */
  async #read(offset: number, length: number): Promise<Uint8Array> {
    let chunk: Uint8Array;
    try {
      chunk = await this.#transfer.source.read(offset, length);
    } catch (cause) {
      throw new PermanentError(`cannot read the snapshot at ${offset}: ${String(cause)}`, { cause });
    }
    if (this.#transfer.signal.aborted) throw new MailboxClosed('aborted');
    if (chunk.length < 1 || chunk.length > length)
      throw new PermanentError(`the snapshot gave ${chunk.length} bytes at ${offset}`);
    return chunk;
  }

  async #next<T extends ReceiverMessage['type']>(type: T): Promise<Extract<ReceiverMessage, { type: T }>> {
    for (;;) {
      const note = await this.#inbox.take();
      if (note.type === type) return note as Extract<ReceiverMessage, { type: T }>;
      if (note.type === 'refused') throw new PermanentError(`refused: ${note.reason}`);
      if (note.type !== 'busy') throw new PermanentError(`the receiver said '${note.type}' instead of '${type}'`);
    }
  }
}
