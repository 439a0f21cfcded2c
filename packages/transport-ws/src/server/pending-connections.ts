import type { Socket } from 'node:net';
import { TLSSocket } from 'node:tls';
import { clearTimeout, monotonicNow, setTimeout } from '@coterie/system';
import { streamBeneath } from '../connection/stream-socket.js';
import { type WsTransportLimits } from '../options.js';

type Limits = Pick<WsTransportLimits, 'maxPendingConnections' | 'maxPendingPerAddress' | 'helloTimeoutMs'>;
type Key = string | Socket;

interface Pending {
  readonly socket: Socket;
  readonly address: string;
  readonly sinceMs: number;
  readonly timer: NodeJS.Timeout;
}

/** A socket that has sent data is not evicted for this long, in ms: a busy process needs time to read every hello. */
const helloGraceMs = 1_000;

/**
 * Limits the number and lifetime of connections that have not authenticated yet.
 *
 * Unauthenticated clients must not be able to pile up slow or silent sockets. Each address has a quota. At the limit, a
 * silent socket is evicted first, then the oldest one. A peer needs only milliseconds, so it gets through a flood of
 * connections. Sockets that have sent data get a grace period, so that some succeed when many clients reconnect at once
 * after an outage.
 */
export class PendingConnections {
  readonly #limits: Limits;
  readonly #waiting = new Map<Key, Pending>();
  /** The keys of the pending sockets, by remote address. */
  readonly #ofAddress = new Map<string, Set<Key>>();
  readonly #refused: (address: string, why: string) => void;

  /** @param refused called for each socket that is refused, is evicted or times out */
  constructor(limits: Limits, refused: (address: string, why: string) => void) {
    this.#refused = refused;
    this.#limits = limits;
  }

  /**
   * Adds a socket. A TCP socket and the TLS socket on top of it count as one.
   * @returns false if a limit is reached and no other socket can be evicted
   */
  enter(socket: Socket): boolean {
    const { remoteAddress: address = '' } = socket;
    const key = socketKey(socket);
    const before = this.#waiting.get(key)?.socket;
    if (before === socket || (before !== undefined && socket instanceof TLSSocket)) return true;
    // A new connection from the same port means that the client has abandoned the old one.
    if (before !== undefined) this.#forget(key, before);
    const sameAddress = this.#ofAddress.get(address) ?? new Set();
    if (!this.#hasCapacity(address, sameAddress)) {
      this.#refused(address, 'too many connections wait here');
      return false;
    }
    const late = (): void => {
      this.#refused(address, `no hello within ${this.#limits.helloTimeoutMs} ms`);
      socket.destroy();
    };
    const timer = setTimeout(late, this.#limits.helloTimeoutMs).unref();
    this.#waiting.set(key, { socket, address, sinceMs: monotonicNow(), timer });
    this.#ofAddress.set(address, sameAddress.add(key));
    socket.once('close', () => this.#forget(key, socket));
    return true;
  }

  /** Removes a socket that has authenticated. */
  leave(socket: Socket): void {
    const key = socketKey(socket);
    this.#forget(key, this.#waiting.get(key)?.socket);
  }

  /** Evicts a socket if necessary and possible. `sameAddress` has the pending sockets of the new socket's address. */
  #hasCapacity(address: string, sameAddress: ReadonlySet<Key>): boolean {
    const { maxPendingConnections: max, maxPendingPerAddress } = this.#limits;
    // Streams have no address, and so no quota.
    if (sameAddress.size >= (address ? Math.min(max, maxPendingPerAddress) : max)) return this.#evictOne(sameAddress);
    if (this.#waiting.size < max) return true;
    const largest = [...this.#ofAddress.values()].reduce((a, b) => (b.size > a.size ? b : a));
    return largest.size > sameAddress.size && this.#evictOne(largest);
  }

  /** Evicts one of these sockets, if one is silent or has used up its grace period. */
  #evictOne(sameAddress: ReadonlySet<Key>): boolean {
    const keys = [...sameAddress];
    const key = keys.find((each) => this.#waiting.get(each)!.socket.bytesRead === 0) ?? keys[0]!;
    const { socket, sinceMs } = this.#waiting.get(key)!;
    if (socket.bytesRead > 0 && monotonicNow() - sinceMs < helloGraceMs) return false;
    this.#refused(socket.remoteAddress ?? '', 'it made room for others that have not said who they are either');
    this.#forget(key, socket);
    socket.destroy();
    return true;
  }

  #forget(key: Key, socket: Socket | undefined): void {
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

/** A connection without an address is tracked by identity. */
function socketKey(socket: Socket): Key {
  const { remoteAddress, remotePort, localAddress } = socket;
  return remoteAddress === undefined ? streamBeneath(socket) : `${remoteAddress} ${remotePort} ${localAddress}`;
}
