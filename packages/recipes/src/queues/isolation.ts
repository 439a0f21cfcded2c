/*
 * A crash costs every running job its lease, and only one of them may be the cause. So lost leases alone fail no job.
 * After the second one, a job is a suspect. A process runs its suspects one at a time, and records a strike before each
 * start. Only strikes fail a job.
 */
import type { RecipeClock } from '../kernel/system-clock.js';
import { within } from '../kernel/waiting.js';
import type { Claim } from './claim.js';

/** The run of a suspect. */
interface Turn {
  readonly untilMs: number;
  /** Resolves when the run has ended, or has turned out to be long. */
  readonly waited: Promise<void>;
  isLong: boolean;
}

const suspectLosses = 2;
/**
 * How many lease TTLs a run excludes other suspects, by its strikes so far. Without a limit, long jobs that two
 * deployments have interrupted would run strictly one after the other.
 */
const turnTtls = [1, 60];
/** Other suspects wait this long for a run, since they occupy their slots meanwhile. */
const longMs = 1_000;

/** By store. */
const turns = new WeakMap<object, Turn>();

export const isSuspect = ({ losses }: Claim): boolean => losses >= suspectLosses;
export const hasAllStrikes = ({ head }: Claim): boolean => (head.strikes ?? 0) >= turnTtls.length;

/** @returns false if a long run has the turn */
export async function takeTurn(store: object, claim: Claim, clock: RecipeClock, ttlMs: number): Promise<boolean> {
  for (let other = turns.get(store); other !== undefined && clock.now() < other.untilMs; other = turns.get(store)) {
    if (other.isLong) return false;
    await other.waited;
  }
  const ended = claim.ended.then(() => void (turns.get(store) === turn && turns.delete(store)));
  const turn: Turn = {
    untilMs: clock.now() + ttlMs * (turnTtls[claim.head.strikes ?? 0] ?? 1),
    waited: within(ended, { signal: undefined, timeoutMs: longMs }, clock).catch(() => void (turn.isLong = true)),
    isLong: false,
  };
  turns.set(store, turn);
  return true;
}
