/** The time in which a window's bytes should be done. A renewal waits for all of them. */
const targetMs = 500;
/** A distant or busy receiver gets this many round trips instead, so that a window can double although they vary. */
const roundTrips = 3;

/** The state of an ordered stream when an item entered it. Once that item is done, this gives the stream's rate. */
export interface Flight {
  readonly startMs: number;
  /** The bytes in flight then, including the item's own. All of them are done when it is. */
  readonly bytes: number;
  /** For how long the oldest of them had been in flight. */
  readonly ageMs: number;
}

/**
 * The time that a flight may take.
 *
 * @param roundTripMs the shortest known. What exceeds the target is likely a queue, and does not count
 * @param tickMs the resolution of the clock, and so the least that a round trip may appear to take
 */
export function allowedFlightMs(roundTripMs: number, tickMs = 0): number {
  return Math.max(targetMs, roundTrips * Math.max(tickMs, Math.min(targetMs, roundTripMs)));
}

/**
 * Sizes a window by Little's law: the bytes in flight are the delivery rate times the time that they may take.
 *
 * The rate is sampled as in BBR (Cheng et al., "Delivery Rate Estimation"). It uses the longer of the times to send and
 * to deliver the bytes, because the older ones may have been nearly done. A punctual flight never narrows the window,
 * as the application may have had no more to send. It widens it to at most twice its own size, as in TCP's slow start.
 *
 * Example with 500 ms allowed: 1 MB in 100 ms gives at least 2 MB, in 400 ms at least 1.25 MB, and in 1 s just 0.5 MB.
 */
export function resizedWindow(windowBytes: number, flight: Flight, nowMs: number, allowedMs: number): number {
  const factor = allowedMs / Math.max(nowMs - flight.startMs, flight.ageMs);
  const bytes = flight.bytes * Math.min(2, factor);
  return factor < 1 ? bytes : Math.max(windowBytes, bytes);
}
