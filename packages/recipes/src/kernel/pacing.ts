import type { AnyKv } from '@coterie/kv';
import { placeIn } from './unfenced.js';

/** A count and not a time, because most of a caller's work comes many microtasks after it has passed. */
const startsPerTurn = 32;

const byStore = new WeakMap<object, { left: number; readonly waiting: (() => void)[] }>();

/**
 * Spreads work that starts together, such as jobs that are due in the same second, over several event-loop iterations.
 *
 * @returns a promise to await if the caller has to yield. Callers resume in order.
 */
export function pauseOf(kv: AnyKv): Promise<void> | undefined {
  const { store, scheduler } = placeIn(kv);
  const pace = byStore.get(store) ?? { left: startsPerTurn, waiting: [] };
  byStore.set(store, pace);
  if (scheduler === undefined || pace.left-- > 0) return undefined;
  const resume = (): void => {
    const resumed = pace.waiting.splice(0, startsPerTurn);
    pace.left = startsPerTurn - resumed.length;
    for (const resolve of resumed) resolve();
    if (pace.waiting.length > 0) scheduler.defer(resume);
  };
  if (pace.waiting.length === 0) scheduler.defer(resume);
  return new Promise((resolve) => void pace.waiting.push(resolve));
}
