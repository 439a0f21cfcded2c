import type { VirtualTime } from '@coterie/raft/testing';
import { drainMicrotasks, eventLoopTurn } from './system-drain.js';

/** Runs the simulation until `condition` is true, for at most `ms`. Resolves with whether it became true. */
export type RunUntil = (condition: () => boolean, ms: number) => Promise<boolean>;

/** Waits for a condition, and reports `what` as missing if it does not become true. */
export type Settle = (what: string, condition: () => boolean) => Promise<boolean>;

/** The real event loop gets an iteration after this many virtual tasks. */
const stepsPerTurn = 10_000;

/** Implements {@link RunUntil} for a world. It stops at the world's first problem. */
export async function runUntil(
  world: { readonly time: VirtualTime; readonly problems: readonly string[] },
  condition: () => boolean,
  ms: number,
): Promise<boolean> {
  const until = world.time.now + ms;
  // This also puts the first drain into a promise reaction.
  await eventLoopTurn();
  for (let steps = 1; !condition(); steps++) {
    if (world.problems.length > 0) return false;
    if (!world.time.step(until)) return condition();
    await drainMicrotasks();
    if (steps % stepsPerTurn === 0) await eventLoopTurn();
  }
  return true;
}
