import type { LinkFault, Message, TransportPeer } from '@coterie/raft';
import { monotonicNow } from '@coterie/system';
import { Connection, type OpenSocket } from '../connection/connection.js';
import { decodeMessages } from '../wire/frame.js';
import { closeCodes, type CloseCode } from '../wire/hello.js';
import { isBytesFrame, readBytesFrame } from '../wire/bytes-frame.js';
import { PeerLink, type LinkHost, type LinkState } from './peer-link.js';

/** Adds the receive callbacks. Neither may throw. */
export interface LinksHost extends LinkHost {
  onMessages(from: number, messages: readonly Message[]): void;
  onArriving(from: number): void;
  onBytes(from: number, bytes: Uint8Array): void;
}

/** The state of the connections to one peer. */
export interface LinkStatus {
  readonly id: number;
  readonly name: string;
  /** The state of the outgoing connection. */
  readonly state: LinkState;
  /** Whether there is an incoming connection from the peer. */
  readonly heard: boolean;
  /** Bytes queued for this peer that the operating system has not accepted yet. */
  readonly backlogBytes: number;
  /** How long a ping has been waiting for its pong, in ms. Absent if none is waiting. */
  readonly pingWaitMs?: number;
  /** The link's current fault, if any. */
  readonly fault?: LinkFault;
}

/** Less than a TCP segment, and more than 25 queued pings, which have under 20 bytes each with their timestamp. */
const arrivingBytes = 512;
/** A faster frame delays no heartbeat. It must not count as one, because its sender may have stopped leading. */
const arrivingMs = 20;

const twoOfOneName: LinkFault = {
  reason: 'name-taken',
  detail: 'two processes with this name connect to this peer, and keep replacing each other',
};

/** The Raft lane: one outgoing and one incoming connection per listed peer. */
export class PeerLinks {
  readonly #host: LinksHost;
  readonly #outgoing = new Map<number, PeerLink>();
  readonly #incoming = new Map<number, Connection>();
  readonly #open = new Set<Connection>();

  constructor(host: LinksHost) {
    this.#host = host;
  }

  setPeers(peers: ReadonlyMap<number, TransportPeer>): void {
    for (const [id, link] of this.#outgoing) {
      const peer = peers.get(id);
      if (peer !== undefined && peer.name === link.peer.name && peer.address === link.peer.address) continue;
      link.close('no longer listed');
      this.#outgoing.delete(id);
      if (peer?.name === link.peer.name) {
        this.#host.faults.moved(id);
        continue;
      }
      this.#dismiss(id, closeCodes.removed, 'no longer listed');
      this.#host.faults.remove(id);
    }
    for (const [id, peer] of peers) {
      if (this.#outgoing.has(id)) continue;
      if (!this.#host.faults.has(id)) this.#host.faults.add(id);
      const link = new PeerLink(peer, this.#host);
      this.#outgoing.set(id, link);
      link.open();
    }
  }

  link(id: number): PeerLink | undefined {
    return this.#outgoing.get(id);
  }

  /** Accepts an incoming connection. It replaces the peer's previous one, which may be left from before a restart. */
  accept(peer: TransportPeer, socket: OpenSocket): void {
    let frameSinceMs: number | undefined;
    const connection: Connection = new Connection(socket, this.#host.keepalive, {
      message: (frame) => {
        frameSinceMs = undefined;
        // Data still buffered on a replaced connection is older than the new connection's.
        if (this.#incoming.get(peer.id) === connection) this.#receive(peer, frame);
      },
      closed: (why, code) => {
        this.#open.delete(connection);
        // Only a live process echoes the close code. The old connection of a restarted peer is dead.
        if (code === closeCodes.replaced) this.#host.faults.seen(peer.id, twoOfOneName, true);
        if (this.#incoming.get(peer.id) !== connection) return;
        this.#incoming.delete(peer.id);
        this.#host.faults.heard(peer.id, undefined);
        this.#host.logger.debug({ peer: peer.name, why }, 'peer hung up');
      },
    });
    socket.socket.prependListener('data', ({ length }: Buffer) => {
      if (length < arrivingBytes || this.#incoming.get(peer.id) !== connection) return;
      const nowMs = monotonicNow();
      if (nowMs - (frameSinceMs ??= nowMs) >= arrivingMs) this.#host.onArriving(peer.id);
    });
    this.#dismiss(peer.id, closeCodes.replaced, 'replaced by a newer connection');
    this.#incoming.set(peer.id, connection);
    this.#host.faults.heard(peer.id, socket.socket.remoteAddress ?? 'somewhere');
    this.#open.add(connection);
    this.#outgoing.get(peer.id)?.called();
    this.redialNow();
  }

  /** One link has recovered. If the outage was local, the others have too. */
  redialNow(): void {
    for (const link of this.#outgoing.values()) link.redialNow();
  }

  /** @param notListening if the local server is not listening, a missing incoming connection is not the peer's fault */
  tick(notListening: boolean): void {
    for (const [id, link] of this.#outgoing) {
      link.tick();
      this.#host.faults.tick(id, notListening || this.#incoming.has(id));
    }
  }

  status(): LinkStatus[] {
    return [...this.#outgoing.values()].map((link) => {
      const fault = this.#host.faults.of(link.peer.id);
      return {
        id: link.peer.id,
        name: link.peer.name,
        state: link.state,
        heard: this.#incoming.has(link.peer.id),
        backlogBytes: link.backlogBytes,
        ...(link.pingWaitMs > 0 && { pingWaitMs: link.pingWaitMs }),
        ...(fault === undefined ? {} : { fault }),
      };
    });
  }

  /** Closes every connection gracefully. The caller destroys those that outlast its grace period. */
  close(): void {
    for (const link of this.#outgoing.values()) link.close('closing');
    this.#outgoing.clear();
    this.#incoming.clear();
    for (const connection of this.#open) connection.close(closeCodes.closing, 'closing');
  }

  #receive(peer: TransportPeer, frame: Buffer): void {
    try {
      if (isBytesFrame(frame)) {
        for (const piece of readBytesFrame(frame)) this.#host.onBytes(peer.id, piece);
      } else {
        const messages = decodeMessages(frame, { maxBytes: this.#host.limits.maxFrameBytes });
        if (messages.length > 0) this.#host.onMessages(peer.id, messages);
      }
    } catch (error) {
      // Only decoding throws here. A frame is validated completely before any of it is delivered.
      this.#host.logger.warn({ peer: peer.name, error: String(error) }, 'connection closed for a malformed frame');
      this.#dismiss(peer.id, closeCodes.malformed, 'malformed frame');
      this.#host.faults.heard(peer.id, undefined);
    }
  }

  /** Stops reading from the connection immediately, without waiting for the close handshake. */
  #dismiss(id: number, code: CloseCode, reason: string): void {
    const connection = this.#incoming.get(id);
    this.#incoming.delete(id);
    connection?.close(code, reason);
  }
}
