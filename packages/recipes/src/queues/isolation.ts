/*
 * A crash costs every running job its lease, and only one of them may be the cause. So lost leases alone fail no job.
 * After the second one, a job is a suspect. A process records a strike before it starts a suspect, and only strikes
 * fail a job. Suspects run in turns. Those without a strike share a turn, which doubles in size each time, so that many
 * healthy ones finish soon. One with a strike has its turn alone.
 */
import type { RecipeClock } from '../kernel/system-clock.js';
import { within } from '../kernel/waiting.js';
import type { Claim } from './claim.js';

const suspectLosses = 2;
/** How many lease TTLs a turn excludes other suspects at most, by the strikes so far. */
const turnTtls = [1, 60];
/** Other suspects wait this long for a turn, since they occupy their slots meanwhile. */
const longMs = 1_000;

class Turn {
  readonly size: number;
  readonly untilMs: number;
  /** Resolves when its runs have ended, or have turned out to be long. */
  readonly waited: Promise<unknown>;
  joined = 0;
  running = 0;
  isLong = false;
  #end: (() => void) | undefined;

  constructor(size: number, limitMs: number, clock: RecipeClock) {
    this.size = size;
    this.untilMs = clock.now() + limitMs;
    const ended = new Promise<void>((resolve) => (this.#end = resolve));
    this.waited = within(ended, { timeoutMs: longMs }, clock).catch(() => (this.isLong = true));
  }

  join({ ended }: Claim): void {
    this.joined++;
    this.running++;
    void ended.then(() => --this.running === 0 && this.#end?.());
  }
}

/** The latest turn of each store. */
const turns = new WeakMap<object, Turn>();

export const isSuspect = ({ losses }: Claim): boolean => losses >= suspectLosses;
export const hasAllStrikes = ({ head }: Claim): boolean => (head.strikes ?? 0) >= turnTtls.length;

/** @returns false if long runs have the turn */
export async function takeTurn(store: object, claim: Claim, clock: RecipeClock, ttlMs: number): Promise<boolean> {
  const strikes = claim.head.strikes ?? 0;
  for (let turn = turns.get(store); ; turn = turns.get(store)) {
    if (turn === undefined || turn.running === 0 || clock.now() >= turn.untilMs) {
      const size = strikes === 0 && turn !== undefined && turn.joined === turn.size ? 2 * turn.size : 1;
      turns.set(store, (turn = new Turn(size, ttlMs * (turnTtls[strikes] ?? 1), clock)));
    }
    if (turn.joined < (strikes === 0 ? turn.size : 1)) {
      turn.join(claim);
      return true;
    }
    if (turn.isLong) return false;
    await turn.waited;
  }
}
