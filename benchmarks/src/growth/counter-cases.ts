import { createCounters, createIds } from 'coterie';
import { atOnce, cycling, fill, growthCase, type GrowthCase } from './growth-case.js';

export const counterCases: readonly GrowthCase[] = [
  growthCase('counter-keys', 'add', 1_000, async ({ peer, size }) => {
    const add = (n: number) => createCounters(peer).counter(`name-${n}`).add(1);
    await fill(size, add);
    return cycling(size, add);
  }),
  growthCase('sequence-waiters', 'next, all in one tick', 500, ({ peer, size }) => {
    const sequence = createCounters(peer).sequence('one');
    return () => atOnce(size, () => sequence.next());
  }),
  growthCase('ids-names', 'a new block and its first id', 100, ({ peer, size }) => {
    return () =>
      atOnce(size, async (n) => {
        const ids = createIds(peer).block(`name-${n}`, { size: 100 });
        await ids.ready();
        ids.next();
        await ids.close();
      });
  }),
  growthCase('ids-processes', 'a new block and its first id', 3, async ({ clients, size }) => {
    const all = await clients(size);
    return cycling(size, async (n) => {
      const ids = createIds(all[n]!).block('one', { size: 100 });
      await ids.ready();
      ids.next();
      await ids.close();
    });
  }),
];
