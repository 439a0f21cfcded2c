import { scheduler } from 'node:timers/promises';

/** Waits for the next event-loop iteration. Fake timers replace `setImmediate` and `nextTick`, but not this. */
export const nextTurn = (): Promise<void> => scheduler.yield();

/** The date as the test sees it, which may be a fake one. */
export const testDateMs = (): number => Date.now();
