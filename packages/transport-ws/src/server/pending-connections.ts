import type { Socket } from 'node:net';
import { TLSSocket } from 'node:tls';
import { clearTimeout, monotonicNow, setTimeout } from '@coterie/system';

interface Pending {
  readonly socket: Socket;
  readonly address: string;
  readonly sinceMs: number;
  readonly timer: NodeJS.Timeout;
}

/** Whoever speaks makes no room before this, in ms: a busy process takes a while to listen to all. */
const helloGraceMs = 1_000;

/**
 * Those who have connected and not yet said who they are: few, and not for long.
 *
 * A port that anybody can reach must not let strangers pile up sockets, whether they speak slowly or not at all. One
 * address has a part of the room at the most. Where that is taken, whoever has said nothing there makes room, and then
 * whoever waits longest: a peer needs milliseconds, so it gets in while others keep thousands of sockets coming. But
 * those who speak have a while for it: where very many come at once, as after an outage, some have to get through.
 */
export class PendingConnections {
  readonly #max: number;
  readonly #maxOfAddress: number;
  readonly #timeoutMs: number;
  readonly #waiting = new Map<string, Pending>();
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
    const key = socketKey(socket);
    const before = this.#waiting.get(key)?.socket;
    if (before === socket || (before !== undefined && socket instanceof TLSSocket)) return true;
    // A caller that is here again from the same port has given the old connection up.
    if (before !== undefined) this.#forget(key, before);
    const sameAddress = this.#ofAddress.get(address) ?? new Set();
    if (!this.#hasCapacity(sameAddress)) {
      this.#refused(address, 'too many connections wait here');
      return false;
    }
    const late = (): void => {
      this.#refused(address, `no hello within ${this.#timeoutMs} ms`);
      socket.destroy();
    };
    const timer = setTimeout(late, this.#timeoutMs).unref();
    this.#waiting.set(key, { socket, address, sinceMs: monotonicNow(), timer });
    this.#ofAddress.set(address, sameAddress.add(key));
    socket.once('close', () => this.#forget(key, socket));
    return true;
  }

  /** The socket has said who it is. */
  leave(socket: Socket): void {
    const key = socketKey(socket);
    this.#forget(key, this.#waiting.get(key)?.socket);
  }

  /** Makes it, if it may. @param sameAddress who waits of the same address */
  #hasCapacity(sameAddress: ReadonlySet<string>): boolean {
    if (sameAddress.size >= this.#maxOfAddress) return this.#evictOne(sameAddress);
    if (this.#waiting.size < this.#max) return true;
    const largest = [...this.#ofAddress.values()].reduce((a, b) => (b.size > a.size ? b : a));
    return largest.size > sameAddress.size && this.#evictOne(largest);
  }

  /** One of these, if there is one that has said nothing or has had its time. */
  #evictOne(sameAddress: ReadonlySet<string>): boolean {
    const key = this.#firstSilent(sameAddress) ?? [...sameAddress][0]!;
    const { socket, sinceMs } = this.#waiting.get(key)!;
    if (socket.bytesRead > 0 && monotonicNow() - sinceMs < helloGraceMs) return false;
    this.#refused(socket.remoteAddress ?? '', 'it made room for others that have not said who they are either');
    this.#forget(key, socket);
    socket.destroy();
    return true;
  }

  #firstSilent(sameAddress: ReadonlySet<string>): string | undefined {
    for (const key of sameAddress) if (this.#waiting.get(key)!.socket.bytesRead === 0) return key;
    return undefined;
  }

  #forget(key: string, socket: Socket | undefined): void {
    const entry = this.#waiting.get(key);
    if (entry === undefined || entry.socket !== socket) return;
    const { address, timer } = entry;
    clearTimeout(timer);
    this.#waiting.delete(key);
    const sameAddress = this.#ofAddress.get(address);
    sameAddress?.delete(key);
    if (sameAddress?.size === 0) this.#ofAddress.delete(address);
  }
}

function socketKey({ remoteAddress, remotePort, localAddress }: Socket): string {
  return `${remoteAddress} ${remotePort} ${localAddress}`;
}
