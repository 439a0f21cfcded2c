/*
 * A crash costs every running job its lease, and only one of them may be the cause. So lost leases alone fail no job.
 * After the second one, a job is a suspect. A process starts its suspects one at a time, and records a strike before
 * each start. Only strikes fail a job.
 */
import type { RecipeClock } from '../kernel/system-clock.js';
import { within } from '../kernel/waiting.js';
import type { Claim } from './claim.js';

const suspectLosses = 2;
const strikesMax = 2;

/** The end of the last suspect's turn, by store. */
const lastTurns = new WeakMap<object, Promise<void>>();

export const isSuspect = ({ losses }: Claim): boolean => losses >= suspectLosses;
export const killsWorkers = ({ head }: Claim): boolean => (head.strikes ?? 0) >= strikesMax;

/**
 * Resolves when the suspect may start, or has ended.
 *
 * @param firstTurnMs how long a suspect without a strike keeps the next one waiting. Long jobs that two deployments
 *   have interrupted would otherwise run strictly one after the other.
 */
export function awaitTurn(store: object, claim: Claim, clock: RecipeClock, firstTurnMs: number): Promise<void> {
  const before = lastTurns.get(store) ?? Promise.resolve();
  const limits = { signal: undefined, timeoutMs: claim.head.strikes === undefined ? firstTurnMs : undefined };
  lastTurns.set(
    store,
    before.then(() => within(claim.ended, limits, clock)).catch(() => undefined),
  );
  return Promise.race([before, claim.ended]);
}
