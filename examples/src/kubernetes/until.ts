import { setTimeout as sleep } from 'node:timers/promises';

/** A margin against hangs, not a claim about speed. */
const waitMsMax = 120_000;

/** Polls until `isDone` returns true. An error counts as false. @throws Error that names `what` */
export async function until(what: string, isDone: () => Promise<boolean>, periodMs = 200): Promise<void> {
  const begunMs = performance.now();
  while (!(await isDone().catch(() => false))) {
    if (performance.now() - begunMs > waitMsMax) throw new Error(`timed out waiting for ${what}`);
    await sleep(periodMs);
  }
}
