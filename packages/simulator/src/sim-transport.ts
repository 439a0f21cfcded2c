import type { Message, NodeId, Transport, TransportHandler } from '@coterie/raft';
import type { ProcessTime } from '@coterie/raft/testing';
import { through } from './through.js';

/** One process's end of the simulated network. Messages for a paused process wait at its socket. */
export class SimTransport {
  /** The transport that the process uses. */
  readonly port: Transport;
  readonly #process: ProcessTime;
  readonly #delivered: (message: Message) => void;
  #handler: TransportHandler | undefined;

  /** @param delivered called for every incoming message, before the process gets it */
  constructor(links: Transport, process: ProcessTime, delivered: (message: Message) => void) {
    this.#delivered = delivered;
    this.#process = process;
    this.port = through(links, { start: (handler) => links.start(this.#listenFor(handler)) });
  }

  /** Injects messages as if the peer on this link had sent them. */
  receive(from: NodeId, messages: readonly Message[]): void {
    for (const message of messages) this.#delivered(message);
    this.#process.run(() => this.#handler?.onMessages(from, messages));
  }

  /** The same for bytes. */
  receiveBytes(from: NodeId, bytes: Uint8Array): void {
    this.#process.run(() => this.#handler?.onBytes(from, bytes));
  }

  #listenFor(handler: TransportHandler): TransportHandler {
    this.#handler = handler;
    return through(handler, {
      onMessages: (from, messages) => this.receive(from, messages),
      onBytes: (from, bytes) => this.receiveBytes(from, bytes),
      onSnapshot: (from, meta, opts) =>
        new Promise((resolve, reject) => {
          this.#process.run(() => void handler.onSnapshot(from, meta, opts).then(resolve, reject));
        }),
      onUnreachable: (id, reason) => this.#process.run(() => handler.onUnreachable(id, reason)),
    });
  }
}
