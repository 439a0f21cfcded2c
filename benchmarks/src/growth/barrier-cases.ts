import { createBarriers } from 'coterie';
import { atOnce, growthCase, inTurn, type GrowthCase } from './growth-case.js';

export const barrierCases: readonly GrowthCase[] = [
  growthCase('barrier-waiters', 'wait', 200, ({ peer, size }) => async () => {
    const barrier = createBarriers(peer).barrier('one');
    await barrier.hold();
    const waits = atOnce(size, () => barrier.wait());
    await barrier.release();
    return waits;
  }),
  {
    name: 'double-barrier-parties',
    operation: 'enter and leave',
    size: 10,
    documented: 'docs/recipes/barriers.md',
    prepare({ peer, size }) {
      const barrier = createBarriers(peer).doubleBarrier('one', size);
      return () => atOnce(size, async () => (await barrier.enter()).leave());
    },
  },
  ...[1, 1_000].map((width): GrowthCase => ({
    name: width === 1 ? 'latch-parties' : 'latch-concurrent-parties',
    operation: 'countDown',
    size: 100,
    documented: 'docs/recipes/barriers.md',
    prepare:
      ({ peer, size }) =>
      async () => {
        const latch = createBarriers(peer).latch('one');
        await latch.init(size);
        await Promise.all([latch.wait(), inTurn(size, (n) => latch.countDown(`party-${n}`), width)]);
        await latch.delete();
        return size;
      },
  })),
];
