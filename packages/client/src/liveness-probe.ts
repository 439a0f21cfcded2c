import type { KvClock } from '@coterie/kv';
import type { ResponseTimeout } from './response-timeout.js';
import type { MemberLink } from './ports.js';

/** The interval between checks of a connection, in ms. */
export const tickMs = 50;
/** Consecutive silent ticks before the member is probed. */
const quietTicks = 2;
/** The minimum response time allowed, in round trips, for a distant or slow member. */
const roundTrips = 2;
/** The host of a shared peer pings every second. After this many ticks without a byte, it counts as silent. */
const homeTicks = 50;
/** An idle link to that host is checked once per this many ticks: waking up is most of an idle process's CPU time. */
const restTicks = 5;

/**
 * Detects within about 250 ms that a member hangs while calls are pending. Its connection stays open in that case.
 *
 * A call may be slow for a good reason, so the probe is a request that a member can always answer. It counts ticks
 * instead of milliseconds: after a stall of the local event loop, a late tick counts once, and pending data is read
 * before the next.
 */
export class LivenessProbe {
  readonly #clock: KvClock;
  readonly #link: MemberLink;
  /** The minimum response time allowed. */
  readonly #responseTimeout: ResponseTimeout;
  /** When the pending probe was sent. The first one is the request for a report on a new connection. */
  #askedMs: number | undefined;
  /** The slowest recent round trip. Undefined before the first. */
  #roundTripMs: number | undefined;
  #bytesRead = 0;
  #quiet = 0;
  readonly #home: boolean;
  #ticksWithoutBytes = 0;
  /** How many ticks the next one stands for. */
  #stride = 1;

  /** @param home the link has no keepalive of its own, so silence also counts while no call is pending */
  constructor(clock: KvClock, link: MemberLink, responseTimeout: ResponseTimeout, home = false) {
    this.#home = home;
    this.#clock = clock;
    this.#link = link;
    this.#responseTimeout = responseTimeout;
    this.#askedMs = clock.now();
  }

  /** Whether the member has been silent for longer than a healthy one would be. */
  get silent(): boolean {
    if (this.#home && this.#ticksWithoutBytes >= homeTicks) return true;
    if (this.#roundTripMs === undefined) return false;
    const answerMs = Math.max(this.#responseTimeout.ms, roundTrips * this.#roundTripMs);
    return this.#quiet >= quietTicks + Math.ceil(answerMs / tickMs);
  }

  /** Call every {@link tickMs}. `awaited` is whether a call is pending. */
  tick(awaited: boolean): void {
    const { bytesRead = 0 } = this.#link;
    // Any byte counts, because a large answer takes time on a slow link.
    this.#quiet = awaited && bytesRead === this.#bytesRead ? this.#quiet + 1 : 0;
    // Bytes count as of the start of a rest, so that it never delays the detection.
    this.#ticksWithoutBytes = (bytesRead === this.#bytesRead ? this.#ticksWithoutBytes : -1) + this.#stride;
    this.#bytesRead = bytesRead;
    if (this.#quiet < quietTicks || this.#askedMs !== undefined) return;
    this.#askedMs = this.#clock.now();
    const answered = (): void => this.answered();
    this.#link.engine.status(null, {}).then(answered, answered);
  }

  /** Call after a tick without pending calls. @returns the ms until the next tick, unless `wake` comes first */
  rest(): number {
    this.#stride = this.#home && this.#ticksWithoutBytes + restTicks <= homeTicks ? restTicks : 1;
    return this.#stride * tickMs;
  }

  /** Ends a rest. @returns whether there was one */
  wake(): boolean {
    if (this.#stride === 1) return false;
    this.#stride = 1;
    // Bytes that came during the rest must not count as a response to the new call.
    this.tick(false);
    return true;
  }

  /** Records the response to a probe. */
  answered(): void {
    this.#quiet = 0;
    if (this.#askedMs === undefined) return;
    this.#roundTripMs = Math.max(this.#clock.now() - this.#askedMs, (this.#roundTripMs ?? 0) / 2);
    this.#askedMs = undefined;
  }
}
