import type { KvClock } from '@coterie/kv';
import type { Patience } from './response-timeout.js';
import type { MemberLink } from './ports.js';

/** How often a connection is looked at, in ms. */
export const lookMs = 50;
/** Looks in a row at which nothing was heard, before a sign of life is asked for. */
const quietLooks = 2;
/** So many round trips it has in any case: on a long way, or while it is slow. */
const roundTrips = 2;

/**
 * Finds out within some 250 ms that a member hangs, while calls wait for it: its connection stays open then.
 *
 * A call may take long for a good reason, so the member is asked for something that it can always answer. Looks are
 * counted, not milliseconds: after a stall of this process's own event loop one late look is one look, and what came
 * meanwhile is read before the next.
 */
export class Pulse {
  readonly #clock: KvClock;
  readonly #link: MemberLink;
  /** The least time that the member has to answer. */
  readonly #patience: Patience;
  /** Since when an answer is awaited: at first that with the news, which are asked for on every new connection. */
  #askedMs: number | undefined;
  /** The slowest round trip of late; undefined before the first. */
  #tripMs: number | undefined;
  #bytesRead = 0;
  #quiet = 0;

  constructor(clock: KvClock, link: MemberLink, patience: Patience) {
    this.#clock = clock;
    this.#link = link;
    this.#patience = patience;
    this.#askedMs = clock.now();
  }

  /** Whether nothing was heard for longer than it takes a member that is well. */
  get silent(): boolean {
    if (this.#tripMs === undefined) return false;
    const answerMs = Math.max(this.#patience.ms, roundTrips * this.#tripMs);
    return this.#quiet >= quietLooks + Math.ceil(answerMs / lookMs);
  }

  /** To be called every {@link lookMs}. @param awaited whether a call waits for the member */
  look(awaited: boolean): void {
    const { bytesRead = 0 } = this.#link;
    // Any byte is a sign of life: a large answer takes its time on a slow way.
    this.#quiet = awaited && bytesRead === this.#bytesRead ? this.#quiet + 1 : 0;
    this.#bytesRead = bytesRead;
    if (this.#quiet < quietLooks || this.#askedMs !== undefined) return;
    this.#askedMs = this.#clock.now();
    const answered = (): void => this.answered();
    this.#link.engine.status(null, {}).then(answered, answered);
  }

  /** The member has answered what it can answer at once. */
  answered(): void {
    this.#quiet = 0;
    if (this.#askedMs === undefined) return;
    this.#tripMs = Math.max(this.#clock.now() - this.#askedMs, (this.#tripMs ?? 0) / 2);
    this.#askedMs = undefined;
  }
}
