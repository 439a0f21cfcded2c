import type { LinkFault, Message, TransportPeer } from '@coterie/raft';
import { monotonicNow } from '@coterie/system';
import { Connection, type OpenSocket } from '../connection/connection.js';
import { decodeMessages } from '../wire/frame.js';
import { closeCodes, type CloseCode } from '../wire/hello.js';
import { isBytesFrame, readBytesFrame } from '../wire/bytes-frame.js';
import { Newcomer } from './newcomer.js';
import { PeerLink, type LinkHost, type LinkState } from './peer-link.js';

/** Adds the receive callbacks. Neither may throw. */
export interface LinksHost extends LinkHost {
  /** How long a connection has to answer a ping before a newer one of its peer replaces it. */
  readonly probeTimeoutMs: number;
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
  detail: 'two processes with this name connect to this peer',
};

/** The Raft lane: one outgoing and one incoming connection per listed peer. */
export class PeerLinks {
  readonly #host: LinksHost;
  readonly #outgoing = new Map<number, PeerLink>();
  readonly #incoming = new Map<number, Connection>();
  /** At most one for each peer, beside its incoming connection. */
  readonly #newcomers = new Map<number, Newcomer>();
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
      this.#refuseNewcomer(id, closeCodes.removed, 'no longer listed');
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

  /**
   * Accepts an incoming connection. The peer's previous one may be left from before a restart or an outage, and is then
   * replaced. If it still answers, the new one is from a second process with the peer's name, and is refused.
   */
  accept(peer: TransportPeer, socket: OpenSocket): void {
    let frameSinceMs: number | undefined;
    const connection: Connection = new Connection(socket, this.#host.keepalive, {
      message: (frame) => {
        frameSinceMs = undefined;
        // Data still buffered on a replaced connection is older than the new connection's.
        if (this.#incoming.get(peer.id) === connection) this.#receive(peer, frame);
        else if (this.#newcomers.get(peer.id)?.connection === connection) this.#newcomers.get(peer.id)!.hold(frame);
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
    this.#open.add(connection);
    const previous = this.#incoming.get(peer.id);
    const callsFrom = socket.socket.remoteAddress ?? 'somewhere';
    const isProbing = this.#newcomers.has(peer.id);
    this.#refuseNewcomer(peer.id, closeCodes.replaced, 'replaced by a newer connection');
    if (previous?.open !== true) {
      this.#adopt(peer, connection, callsFrom);
      return;
    }
    this.#newcomers.set(peer.id, new Newcomer(connection, callsFrom));
    if (!isProbing) this.#probe(peer, previous);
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
    for (const id of this.#newcomers.keys()) this.#refuseNewcomer(id, closeCodes.closing, 'closing');
    for (const connection of this.#open) connection.close(closeCodes.closing, 'closing');
  }

  /**
   * Decides between a peer's connection and its newcomer. If the peer has restarted, the outgoing connection is dead
   * too. It is probed at the same time, so that the answers to the new process need not wait for the keepalive.
   */
  #probe(peer: TransportPeer, previous: Connection): void {
    const { probeTimeoutMs } = this.#host;
    const outgoing = this.#outgoing.get(peer.id)?.connection;
    let deadDirections = 0;
    const countDead = (): void => {
      if (++deadDirections === 2) outgoing?.terminate('no answer in either direction');
    };
    if (outgoing?.open === true) outgoing.probe(probeTimeoutMs, (answered) => (answered ? undefined : countDead()));
    previous.probe(probeTimeoutMs, (answered) => {
      const newcomer = this.#newcomers.get(peer.id);
      // If another connection was adopted meanwhile, the newcomer waits for the probe of that one.
      if (newcomer === undefined || (this.#incoming.get(peer.id) ?? previous) !== previous) return;
      if (answered) {
        this.#refuseNewcomer(peer.id, closeCodes.replaced, 'another process with this name is connected');
        return;
      }
      this.#newcomers.delete(peer.id);
      if (!newcomer.connection.open) return;
      countDead();
      this.#adopt(peer, newcomer.connection, newcomer.callsFrom);
      for (const frame of newcomer.release())
        if (this.#incoming.get(peer.id) === newcomer.connection) this.#receive(peer, frame);
    });
  }

  #adopt(peer: TransportPeer, connection: Connection, callsFrom: string): void {
    this.#dismiss(peer.id, closeCodes.replaced, 'replaced by a newer connection');
    this.#incoming.set(peer.id, connection);
    this.#host.faults.heard(peer.id, callsFrom);
    this.#outgoing.get(peer.id)?.called();
    this.redialNow();
  }

  #refuseNewcomer(id: number, code: CloseCode, reason: string): void {
    const newcomer = this.#newcomers.get(id);
    this.#newcomers.delete(id);
    newcomer?.release();
    newcomer?.connection.close(code, reason);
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
