import { invariant } from '@coterie/errors';
import { resizedWindow, type Flight } from '@coterie/system';

const windowBytesMin = 16 * 1024;
export const windowBytesMax = 1024 * 1024;
export const pieceBytesMax = 256 * 1024;
/** The most records that a handle sends over a port without an answer. Small ones grow tenfold when decoded. */
export const unansweredRecordsMax = 4_096;
/** The most pieces that it sends without an answer. Each is a call, of which a port allows a limited number. */
export const unansweredPiecesMax = 256;
/** How long the bytes in flight may delay what follows them on the connection, such as a heartbeat or a renewal. */
const queueingMs = 25;

/**
 * Limits the unacknowledged bytes of one hop to what it carries in a round trip and `queueingMs`. Channels share their
 * connections with the store: at 2 Mbit/s, a fixed window of 256 KiB would delay every write by a second.
 */
export class FlightWindow {
  sentBytes = 0;
  acknowledgedBytes = 0;
  #bytes = windowBytesMin;
  #roundTripMs = Infinity;
  readonly #flights: (Flight & { readonly end: number })[] = [];

  /** The bytes that may be sent now. */
  get freeBytes(): number {
    return Math.max(0, this.#bytes - this.sentBytes + this.acknowledgedBytes);
  }

  /** The most bytes of the next piece: what the hop carries in half of `queueingMs`, so that it never stands idle. */
  get pieceBytes(): number {
    const bytes = Math.floor((this.#bytes * queueingMs) / 2 / (this.#roundTripMs + queueingMs));
    return Math.min(this.freeBytes, Math.max(windowBytesMin / 2, bytes), pieceBytesMax);
  }

  add(bytes: number, nowMs: number): void {
    invariant(bytes <= this.freeBytes, 'a piece fits the window');
    this.sentBytes += bytes;
    // The age of older bytes is left out, because their acknowledgement may have been delayed on purpose.
    const flight = { end: this.sentBytes, bytes: this.sentBytes - this.acknowledgedBytes, startMs: nowMs, ageMs: 0 };
    this.#flights.push(flight);
  }

  /** @param isPrompt false if the receiver may have delayed it. Its time then says nothing about the connection. */
  acknowledge(offset: number, nowMs: number, isPrompt = true): void {
    invariant(this.acknowledgedBytes <= offset && offset <= this.sentBytes, 'only bytes in flight are acknowledged');
    this.acknowledgedBytes = offset;
    let done = 0;
    while (done < this.#flights.length && this.#flights[done]!.end <= offset) done++;
    const flight = this.#flights.splice(0, done).at(-1);
    if (flight === undefined) return;
    const tookMs = nowMs - flight.startMs;
    // The smallest window builds no queue of its own, so it follows a round trip that has become longer.
    const isAtMin = isPrompt && this.#bytes === windowBytesMin;
    this.#roundTripMs = isAtMin ? tookMs : Math.min(this.#roundTripMs, tookMs);
    if (!isPrompt) return;
    const bytes = resizedWindow(this.#bytes, flight, nowMs, this.#roundTripMs + queueingMs);
    this.#bytes = Math.floor(Math.max(windowBytesMin, Math.min(windowBytesMax, bytes)));
  }
}
