import { createCounters, createIds } from 'coterie';
import { atOnce, cycling, fill, type GrowthCase } from './growth-case.js';

export const counterCases: readonly GrowthCase[] = [
  {
    ...{ name: 'counter-keys', operation: 'add', size: 1_000 },
    async prepare({ peer, size }) {
      const add = (n: number) => createCounters(peer).counter(`name-${n}`).add(1);
      await fill(size, add);
      return cycling(size, add);
    },
  },
  {
    ...{ name: 'sequence-waiters', operation: 'next, all in one tick', size: 500 },
    prepare({ peer, size }) {
      const sequence = createCounters(peer).sequence('one');
      return () => atOnce(size, () => sequence.next());
    },
  },
  {
    ...{ name: 'ids-names', operation: 'a new block and its first id', size: 100 },
    prepare:
      ({ peer, size }) =>
      () =>
        atOnce(size, async (n) => {
          const ids = createIds(peer).block(`name-${n}`, { size: 100 });
          await ids.ready();
          ids.next();
          await ids.close();
        }),
  },
  {
    ...{ name: 'ids-processes', operation: 'a new block and its first id', size: 3 },
    async prepare({ clients, size }) {
      const all = await clients(size);
      return cycling(size, async (n) => {
        const ids = createIds(all[n]!).block('one', { size: 100 });
        await ids.ready();
        ids.next();
        await ids.close();
      });
    },
  },
];
