import { expect, it } from 'vitest';
import { ClaimLoop, type ClaimLayout } from '../../src/claims/claim-loop.js';
import { threeProcesses } from '../world.js';

it('pauses longer after each lost claim, up to a limit, and stops pausing once it keeps winning', async () => {
  const { world, a } = threeProcesses();
  let losses = 5;
  const layout: ClaimLayout<string> = {
    batchMax: 1,
    claim() {
      a.clock.ms += 10;
      return Promise.resolve(losses-- > 0 ? 'lost' : ['item']);
    },
    unclaim: () => Promise.resolve(),
  };
  const loop = new ClaimLoop(layout, a.clock, () => 1);
  const { signal } = new AbortController();
  const claimed = Promise.all(Array.from({ length: 20 }, () => loop.next(signal)));
  const pauses: number[] = [];
  await world.settle();
  while (a.clock.timers.size > 0) {
    const { everyMs } = [...a.clock.timers][0]!;
    pauses.push(everyMs);
    a.clock.ms += everyMs;
    a.clock.fire();
    await world.settle();
  }
  expect(await claimed).toHaveLength(20);
  expect(pauses.slice(0, 7)).toEqual([10, 30, 70, 150, 150, 118, 93]);
  expect(pauses.length).toBeLessThan(20);
});
