import type { Socket } from 'node:net';
import { TLSSocket } from 'node:tls';
import { clearTimeout, monotonicNow, setTimeout } from '@coterie/system';

interface Visitor {
  readonly socket: Socket;
  readonly address: string;
  readonly sinceMs: number;
  readonly timer: NodeJS.Timeout;
}

/** Whoever speaks makes no room before this, in ms: a busy process takes a while to listen to all. */
const hearingMs = 1_000;

/**
 * Those who have connected and not yet said who they are: few, and not for long.
 *
 * A port that anybody can reach must not let strangers pile up sockets, whether they speak slowly or not at all. One
 * address has a part of the room at the most. Where that is taken, whoever has said nothing there makes room, and then
 * whoever waits longest: a peer needs milliseconds, so it gets in while others keep thousands of sockets coming. But
 * those who speak have a while for it: where very many come at once, as after an outage, some have to get through.
 */
export class Lobby {
  readonly #max: number;
  readonly #maxOfAddress: number;
  readonly #timeoutMs: number;
  readonly #waiting = new Map<string, Visitor>();
  /** Who waits, by address. */
  readonly #ofAddress = new Map<string, Set<string>>();
  readonly #refused: (address: string, why: string) => void;

  /** @param refused told of whoever is hung up on */
  constructor(max: number, maxOfAddress: number, timeoutMs: number, refused: (address: string, why: string) => void) {
    this.#refused = refused;
    this.#max = max;
    this.#maxOfAddress = Math.min(max, maxOfAddress);
    this.#timeoutMs = timeoutMs;
  }

  get size(): number {
    return this.#waiting.size;
  }

  /**
   * A socket and the TLS socket above it are one visitor.
   * @returns false when there is no room, and no address that has more of it than this one
   */
  enter(socket: Socket): boolean {
    const { remoteAddress: address = '' } = socket;
    const visitor = visitorOf(socket);
    const before = this.#waiting.get(visitor)?.socket;
    if (before === socket || (before !== undefined && socket instanceof TLSSocket)) return true;
    // A caller that is here again from the same port has given the old connection up.
    if (before !== undefined) this.#forget(visitor, before);
    const neighbours = this.#ofAddress.get(address) ?? new Set();
    if (!this.#hasRoom(neighbours)) {
      this.#refused(address, 'too many connections wait here');
      return false;
    }
    const late = (): void => {
      this.#refused(address, `no hello within ${this.#timeoutMs} ms`);
      socket.destroy();
    };
    const timer = setTimeout(late, this.#timeoutMs).unref();
    this.#waiting.set(visitor, { socket, address, sinceMs: monotonicNow(), timer });
    this.#ofAddress.set(address, neighbours.add(visitor));
    socket.once('close', () => this.#forget(visitor, socket));
    return true;
  }

  /** The socket has said who it is. */
  leave(socket: Socket): void {
    const visitor = visitorOf(socket);
    this.#forget(visitor, this.#waiting.get(visitor)?.socket);
  }

  /** Makes it, if it may. @param neighbours who waits of the same address */
  #hasRoom(neighbours: ReadonlySet<string>): boolean {
    if (neighbours.size >= this.#maxOfAddress) return this.#turnAway(neighbours);
    if (this.#waiting.size < this.#max) return true;
    const largest = [...this.#ofAddress.values()].reduce((a, b) => (b.size > a.size ? b : a));
    return largest.size > neighbours.size && this.#turnAway(largest);
  }

  /** One of these, if there is one that has said nothing or has had its time. */
  #turnAway(neighbours: ReadonlySet<string>): boolean {
    const visitor = this.#firstSilent(neighbours) ?? [...neighbours][0]!;
    const { socket, sinceMs } = this.#waiting.get(visitor)!;
    if (socket.bytesRead > 0 && monotonicNow() - sinceMs < hearingMs) return false;
    this.#refused(socket.remoteAddress ?? '', 'it made room for others that have not said who they are either');
    this.#forget(visitor, socket);
    socket.destroy();
    return true;
  }

  #firstSilent(neighbours: ReadonlySet<string>): string | undefined {
    for (const visitor of neighbours) if (this.#waiting.get(visitor)!.socket.bytesRead === 0) return visitor;
    return undefined;
  }

  #forget(visitor: string, socket: Socket | undefined): void {
    const entry = this.#waiting.get(visitor);
    if (entry === undefined || entry.socket !== socket) return;
    const { address, timer } = entry;
    clearTimeout(timer);
    this.#waiting.delete(visitor);
    const neighbours = this.#ofAddress.get(address);
    neighbours?.delete(visitor);
    if (neighbours?.size === 0) this.#ofAddress.delete(address);
  }
}

function visitorOf({ remoteAddress, remotePort, localAddress }: Socket): string {
  return `${remoteAddress} ${remotePort} ${localAddress}`;
}
