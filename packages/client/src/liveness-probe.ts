import type { KvClock } from '@coterie/kv';
import type { ResponseTimeout } from './response-timeout.js';
import type { MemberLink } from './ports.js';

/** How often a connection is looked at, in ms. */
export const tickMs = 50;
/** Looks in a row at which nothing was heard, before a sign of life is asked for. */
const quietTicks = 2;
/** So many round trips it has in any case: on a long way, or while it is slow. */
const roundTrips = 2;

/**
 * Finds out within some 250 ms that a member hangs, while calls wait for it: its connection stays open then.
 *
 * A call may take long for a good reason, so the member is asked for something that it can always answer. Looks are
 * counted, not milliseconds: after a stall of this process's own event loop one late look is one look, and what came
 * meanwhile is read before the next.
 */
export class LivenessProbe {
  readonly #clock: KvClock;
  readonly #link: MemberLink;
  /** The least time that the member has to answer. */
  readonly #responseTimeout: ResponseTimeout;
  /** Since when an answer is awaited: at first that with the news, which are asked for on every new connection. */
  #askedMs: number | undefined;
  /** The slowest round trip of late; undefined before the first. */
  #roundTripMs: number | undefined;
  #bytesRead = 0;
  #quiet = 0;

  constructor(clock: KvClock, link: MemberLink, responseTimeout: ResponseTimeout) {
    this.#clock = clock;
    this.#link = link;
    this.#responseTimeout = responseTimeout;
    this.#askedMs = clock.now();
  }

  /** Whether nothing was heard for longer than it takes a member that is well. */
  get silent(): boolean {
    if (this.#roundTripMs === undefined) return false;
    const answerMs = Math.max(this.#responseTimeout.ms, roundTrips * this.#roundTripMs);
    return this.#quiet >= quietTicks + Math.ceil(answerMs / tickMs);
  }

  /** To be called every {@link tickMs}. @param awaited whether a call waits for the member */
  tick(awaited: boolean): void {
    const { bytesRead = 0 } = this.#link;
    // Any byte is a sign of life: a large answer takes its time on a slow way.
    this.#quiet = awaited && bytesRead === this.#bytesRead ? this.#quiet + 1 : 0;
    this.#bytesRead = bytesRead;
    if (this.#quiet < quietTicks || this.#askedMs !== undefined) return;
    this.#askedMs = this.#clock.now();
    const answered = (): void => this.answered();
    this.#link.engine.status(null, {}).then(answered, answered);
  }

  /** The member has answered what it can answer at once. */
  answered(): void {
    this.#quiet = 0;
    if (this.#askedMs === undefined) return;
    this.#roundTripMs = Math.max(this.#clock.now() - this.#askedMs, (this.#roundTripMs ?? 0) / 2);
    this.#askedMs = undefined;
  }
}
