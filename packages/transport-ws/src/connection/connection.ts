import type { Socket } from 'node:net';
import { clearTimeout, monotonicNow, setImmediate, setTimeout } from '@coterie/system';
import type { RawData, WebSocket } from 'ws';
import type { CloseCode } from '../wire/hello.js';
import type { Keepalive } from './keepalive.js';
import { ReadThrottle } from './read-throttle.js';

/** A WebSocket after the handshake, and its underlying socket. */
export interface OpenSocket {
  readonly ws: WebSocket;
  readonly socket: Socket;
  /** The name of the member that answered a dial. */
  readonly from?: string;
}

/**
 * The maximum burst of pings. They queue up behind a large frame that takes minutes on a slow link. With its default of
 * 60, `ws` would close the connection as soon as that frame arrives.
 */
export const pendingPongsMax = 4_096;

/** A connection's callbacks. Neither is called after `closed`. */
export interface ConnectionEvents {
  message(data: Buffer): void;
  /** @param code from the remote close frame; 1006 if there was none (RFC 6455 §7.1.5) */
  closed(why: string, code: number): void;
}

/**
 * An open WebSocket after the handshake. It carries binary messages, sends pings, and reports its close once.
 *
 * `ws` emits `error` and then `close` for every fault. Both listeners stay for the life of the socket.
 */
export class Connection {
  readonly #ws: WebSocket;
  readonly #socket: Socket;
  readonly #keepalive: Keepalive;
  readonly #events: ConnectionEvents;
  readonly #throttle: ReadThrottle;
  #fault: string | undefined;
  #ended = false;
  #missed = 0;
  #bytesRead: number;
  #probes = 0;
  /** When the ping that is being timed was sent. Pings carry it, so that the pong of an older one is not mistaken. */
  pingedMs: number | undefined;

  constructor({ ws, socket }: OpenSocket, keepalive: Keepalive, events: ConnectionEvents) {
    this.#ws = ws;
    this.#socket = socket;
    this.#bytesRead = socket.bytesRead;
    this.#events = events;
    this.#keepalive = keepalive;
    keepalive.add(this);
    this.#throttle = new ReadThrottle(ws);
    ws.on('message', (data: RawData, isBinary: boolean) => this.#message(data, isBinary));
    ws.on('pong', (data) => {
      if (data.toString() === String(this.pingedMs)) this.pingedMs = undefined;
    });
    ws.on('error', (error) => (this.#fault ??= error.message));
    ws.on('close', (code, reason) => this.#end(code, reason));
    // A socket that is already closed will not emit 'close' again.
    if (ws.readyState === ws.CLOSED) queueMicrotask(() => this.#end(1006, Buffer.alloc(0)));
  }

  /** Queued bytes that the operating system has not accepted yet. */
  get backlogBytes(): number {
    return this.#ws.bufferedAmount;
  }

  get open(): boolean {
    return !this.#ended && this.#ws.readyState === this.#ws.OPEN;
  }

  /** Never throws. A closing connection discards the data. */
  send(data: Uint8Array, written?: () => void): void {
    if (!this.open) return;
    this.#ws.send(data, written);
  }

  /** Closes gracefully, after the queued data is sent. `terminate` closes immediately. */
  close(code: CloseCode, reason: string): void {
    this.#fault ??= reason;
    this.#ws.close(code, reason);
  }

  terminate(reason: string): void {
    this.#fault ??= reason;
    this.#ws.terminate();
  }

  pause(): void {
    this.#ws.pause();
  }

  resume(): void {
    this.#ws.resume();
  }

  /**
   * Sends a ping, and reports once whether the other end has answered it in time. Only its pong counts, because other
   * data may be from a process that has ended since. The time for which the keepalive has heard nothing counts too, so
   * a redial after an outage does not wait. Call it only while the connection is open.
   */
  probe(timeoutMs: number, done: (answered: boolean) => void): void {
    const mark = `probe ${++this.#probes}`;
    const silentMs = this.#socket.bytesRead === this.#bytesRead ? this.#missed * this.#keepalive.intervalMs : 0;
    let settled = false;
    const settle = (answered: boolean): void => {
      if (settled) return;
      settled = true;
      clearTimeout(timer);
      this.#ws.off('pong', onPong).off('close', onClose);
      done(answered);
    };
    const onPong = (data: Buffer): void => {
      if (data.toString() === mark) settle(true);
    };
    const onClose = (): void => settle(false);
    // After a stall of the local event loop, the pong may be waiting in the socket. It is read before the immediate.
    const timer = setTimeout(() => setImmediate(() => settle(false)), Math.max(0, timeoutMs - silentMs));
    this.#ws.on('pong', onPong).on('close', onClose).ping(mark);
  }

  /**
   * Sends a ping, or terminates the connection after more than `missesMax` ticks without incoming data.
   *
   * It counts ticks instead of milliseconds: after a stall of the local event loop, a late tick counts once, and
   * pending data is read before the next. Any byte counts, because a large frame on a slow link takes many ticks. Both
   * ends ping, so the peer's ping arrives in time even if our ping waits behind a backlog.
   */
  tick(missesMax: number): void {
    if (!this.open) return;
    const { bytesRead } = this.#socket;
    // While this end does not read, silence says nothing about the other.
    this.#missed = bytesRead === this.#bytesRead && !this.#ws.isPaused ? this.#missed + 1 : 0;
    this.#bytesRead = bytesRead;
    if (this.#missed > missesMax) this.terminate(`no sign of life for ${this.#missed} beats`);
    else this.#ws.ping(String((this.pingedMs ??= Math.floor(monotonicNow()))));
  }

  #message(data: RawData, isBinary: boolean): void {
    if (this.#ended) return;
    if (!isBinary || !Buffer.isBuffer(data)) {
      this.terminate('a text message');
      return;
    }
    this.#throttle.begin(data.length);
    this.#events.message(data);
    this.#throttle.end();
  }

  #end(code: number, reason: Buffer): void {
    if (this.#ended) return;
    this.#ended = true;
    this.#keepalive.remove(this);
    const said = reason.length > 0 ? `${code} ${reason.toString()}` : String(code);
    this.#events.closed(this.#fault ?? said, code);
  }
}
