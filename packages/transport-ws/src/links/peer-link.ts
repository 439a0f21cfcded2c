import type { Message, Random, TransportPeer, UnreachableReason } from '@coterie/raft';
import { Backoff, clearTimeout, monotonicNow, setTimeout } from '@coterie/system';
import { Connection, type OpenSocket } from '../connection/connection.js';
import { DialError } from '../connection/dial.js';
import type { Keepalive } from '../connection/keepalive.js';
import { closeCodes } from '../wire/hello.js';
import type { LinkFaults } from './link-faults.js';
import type { Logger } from '../logger.js';
import type { WsTransportLimits } from '../options.js';
import { Outbox } from './outbox.js';

/** What a link needs from its transport. */
export interface LinkHost {
  readonly limits: WsTransportLimits;
  readonly random: Random;
  readonly logger: Logger;
  readonly keepalive: Keepalive;
  readonly faults: LinkFaults;
  /** The log level for a failed dial. It is `debug` if the handler reports link faults itself. */
  readonly downLevel: 'debug' | 'warn';
  dial(peer: TransportPeer, signal: AbortSignal): Promise<OpenSocket>;
  unreachable(id: number, reason: UnreachableReason): void;
  /** Called when a previously unreachable peer is reached. */
  reached(): void;
}

/** The state of an outgoing connection. `waiting` is the delay between two dials, and `closed` is final. */
export type LinkState = 'connecting' | 'connected' | 'waiting' | 'closed';

/**
 * The outgoing connection to one peer.
 *
 * Each side dials the connection that it sends on, so a pair has two. This needs no negotiation: simultaneous dials do
 * not conflict, each side has its own backoff and keepalive, and a follower detects a dead leader when its own dial is
 * refused. The cost is a second socket per pair.
 */
export class PeerLink {
  readonly peer: TransportPeer;
  readonly #host: LinkHost;
  readonly #outbox: Outbox;
  readonly #backoff: Backoff;
  readonly #cancelDial = new AbortController();
  #state: LinkState = 'waiting';
  #connection: Connection | undefined;
  /** Frames that were flushed during the dial. */
  #waiting: Uint8Array[] = [];
  #waitingBytes = 0;
  #flushing = false;
  #overflowed = false;
  /** Whether the current connection has survived a keepalive tick. */
  #stable = false;
  #timer: NodeJS.Timeout | undefined;
  #lastFailure: string | undefined;
  /** The previous connection broke before its first tick, and the current one has not reached a tick yet. */
  #dropped = false;
  /** Whether the peer has connected to this one since the last dial began. */
  #called = false;
  /** The peer refused the last dial because it does not list this one. It connects as soon as it does. */
  #unlisted = false;

  constructor(peer: TransportPeer, host: LinkHost) {
    this.peer = peer;
    this.#host = host;
    this.#outbox = new Outbox(host.limits.maxFrameBytes);
    this.#backoff = new Backoff(host.limits.backoffBaseMs, host.limits.backoffCapMs);
  }

  get state(): LinkState {
    return this.#state;
  }

  /** Undefined between two connections. */
  get connection(): Connection | undefined {
    return this.#connection;
  }

  /** Queued bytes that the operating system has not accepted yet. */
  get backlogBytes(): number {
    return this.#outbox.bytes + this.#waitingBytes + (this.#connection?.backlogBytes ?? 0);
  }

  /** How long a ping has been waiting for its pong, or 0. */
  get pingWaitMs(): number {
    return Math.max(0, monotonicNow() - (this.#connection?.pingedMs ?? Infinity));
  }

  open(): void {
    void this.#dial();
  }

  send(messages: readonly Message[]): void {
    for (const message of messages) {
      if (this.#buffering && !(this.#hasCapacity && this.#outbox.message(message))) this.#overflowed = true;
    }
    this.#flushLater();
  }

  sendBytes(piece: Uint8Array): void {
    if (this.#buffering && !(this.#hasCapacity && this.#outbox.piece(piece))) this.#overflowed = true;
    this.#flushLater();
  }

  /** Flushes the outbox, then closes. */
  close(reason: string): void {
    if (this.#state === 'closed') return;
    this.#flush();
    this.#state = 'closed';
    this.#cancelDial.abort();
    clearTimeout(this.#timer);
    this.#forget();
    this.#connection?.close(closeCodes.closing, reason);
  }

  /**
   * Skips the backoff, because the peer is probably reachable. Not after a connection that broke immediately: the next
   * one may too, and two ends that trigger each other would redial in a tight loop.
   */
  redialNow(): void {
    if (this.#state !== 'waiting' || this.#dropped || this.#unlisted) return;
    clearTimeout(this.#timer);
    this.open();
  }

  /** The peer has connected to this one, so it lists it. */
  called(): void {
    this.#called = true;
    this.#unlisted = false;
  }

  /** A connection that is still open at a keepalive tick counts as stable. */
  tick(): void {
    if (this.#state !== 'connected') return;
    if (this.#stable) this.#backoff.reset();
    this.#stable = true;
    if (!this.#dropped) return;
    this.#dropped = false;
    this.#host.faults.dialled(this.peer.id, undefined);
  }

  /** Nothing is buffered between dials: it would be stale, and Raft already knows that the peer is unreachable. */
  get #buffering(): boolean {
    return this.#state === 'connected' || this.#state === 'connecting';
  }

  get #hasCapacity(): boolean {
    return this.backlogBytes <= this.#host.limits.highWaterBytes;
  }

  /**
   * Flushes on the next tick. The driver sends once per iteration, but this also batches commands forwarded one by one.
   */
  #flushLater(): void {
    if (this.#flushing || !this.#buffering) return;
    this.#flushing = true;
    process.nextTick(() => this.#flush());
  }

  #flush(): void {
    this.#flushing = false;
    if (this.#state === 'closed') return;
    const frames = this.#outbox.take();
    if (this.#connection !== undefined) {
      for (const frame of frames) this.#connection.send(frame);
    } else if (this.#state === 'connecting') {
      for (const frame of frames) this.#waitingBytes += frame.length;
      this.#waiting.push(...frames);
    }
    if (!this.#overflowed) return;
    // Reported once per flush, and never from inside the caller's `send`.
    this.#overflowed = false;
    this.#host.unreachable(this.peer.id, 'overflow');
  }

  async #dial(): Promise<void> {
    this.#state = 'connecting';
    this.#called = this.#unlisted = false;
    try {
      this.#connected(await this.#host.dial(this.peer, this.#cancelDial.signal));
    } catch (error) {
      this.#failed(error instanceof DialError ? error : new DialError(String(error), 'unreachable'));
    }
  }

  #connected(socket: OpenSocket): void {
    const connection: Connection = new Connection(socket, this.#host.keepalive, {
      message: () => connection.terminate('the listener spoke on a connection that is not its own'),
      closed: (why, code) => this.#lost(why, code),
    });
    if (this.#state === 'closed') {
      connection.terminate('given up');
      return;
    }
    this.#state = 'connected';
    this.#connection = connection;
    this.#stable = false;
    const wasDown = this.#lastFailure !== undefined;
    this.#lastFailure = undefined;
    if (!this.#dropped) this.#host.faults.dialled(this.peer.id, undefined);
    this.#host.logger.info({ peer: this.peer.name, address: this.peer.address }, 'connected');
    for (const frame of this.#waiting) connection.send(frame);
    this.#waiting = [];
    this.#waitingBytes = 0;
    if (wasDown) this.#host.reached();
  }

  #failed(error: DialError): void {
    if (this.#state === 'closed') return;
    this.#forget();
    // Log a peer that stays down once, not at every dial.
    const level = this.#lastFailure === error.message ? 'debug' : this.#host.downLevel;
    const { id, name, address } = this.peer;
    this.#host.logger[level]({ peer: name, address, error: error.message }, 'cannot connect');
    this.#lastFailure = error.message;
    this.#dropped = false;
    this.#unlisted = error.fault?.reason === 'other-list' && !this.#called;
    this.#host.faults.dialled(id, error.fault ?? { reason: 'dropped', detail: error.message });
    this.#wait();
    this.#host.unreachable(this.peer.id, error.reason);
  }

  #lost(why: string, code: number): void {
    this.#connection = undefined;
    if (this.#state === 'closed') return;
    this.#forget();
    const { id, name } = this.peer;
    // The other cases are reported once, as a link fault.
    const level = this.#stable && code !== closeCodes.replaced ? 'warn' : 'debug';
    this.#host.logger[level]({ peer: name, why }, 'connection lost');
    if (code === closeCodes.replaced) {
      // The listener keeps one connection per name, and this process has made no other.
      const detail = "another process with this peer's name is connected there";
      this.#host.faults.seen(id, { reason: 'name-taken', detail }, true);
    } else if (!this.#stable) {
      this.#dropped = true;
      this.#host.faults.dialled(id, {
        reason: 'dropped',
        detail: `the connection breaks as soon as it is made (${why})`,
      });
    }
    // Redial immediately after a stable connection: a refusal shows that the process died, which speeds up the
    // election.
    if (this.#stable) this.open();
    else this.#wait();
    this.#host.unreachable(this.peer.id, 'lost');
  }

  /**
   * A joining peer refuses all members until it learns of its admission. Each refusal costs a TLS handshake, so fast
   * retries to many such peers would leave the leader no time to answer them.
   */
  #wait(): void {
    this.#state = 'waiting';
    const { limits, random } = this.#host;
    const slowMs = 2 * limits.backoffCapMs;
    // The jitter keeps peers that lost the same member from redialling in lockstep.
    const waitMs = this.#unlisted ? slowMs + random.nextInt(slowMs) : random.nextInt(this.#backoff.next() + 1);
    this.#timer = setTimeout(() => this.open(), waitMs);
    this.#timer.unref();
  }

  #forget(): void {
    this.#outbox.clear();
    this.#waiting = [];
    this.#waitingBytes = 0;
  }
}
