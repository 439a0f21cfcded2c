import { setImmediate as turn } from 'node:timers/promises';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { expect, it } from 'vitest';
import { createLocks } from '../../src/index.js';
import { threeProcesses } from '../world.js';

setFlagsFromString('--expose-gc');
const gc = runInNewContext('gc') as () => void;

it.each([
  ['after the round has ended', false],
  ['while the round still runs', true],
])('a poller that starts its next round from inside run(), %s, keeps no earlier round', async (_when, overlaps) => {
  const { a } = threeProcesses();
  const semaphore = createLocks(a.kv, { clock: a.clock }).semaphore('poll', { limit: 10 });
  const signals: WeakRef<AbortSignal>[] = [];
  const kept = await new Promise<number>((resolve) => {
    const poll = (started?: () => void): void =>
      void semaphore.run(async ({ signal }) => {
        started?.();
        signals.push(new WeakRef(signal));
        if (signals.length === 50) {
          await turn();
          gc();
          resolve(signals.filter((each) => each.deref() !== undefined).length);
        } else if (!overlaps) setImmediate(poll);
        else await new Promise<void>((next) => poll(next));
      });
    poll();
  });
  expect(kept).toBeLessThan(10);
});
