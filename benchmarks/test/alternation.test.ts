import { describe, expect, it } from 'vitest';
import { lacks } from '@coterie/test-support/requirements';
import { alternate, type Contender, type Phases } from '../src/method/alternation.js';
import { planOf, type RowNeeds } from '../src/method/plan.js';
import { totalOf } from '../src/method/turn-limit.js';

/** Its figures are its calls so far. */
function system(name: string, perSecond: (turn: number) => number, operationsMin = 0): Contender<number> {
  let turns = 0;
  let calls = 0;
  return {
    name,
    operationsMin,
    processes: [],
    run({ ms, operations: most = Infinity }) {
      const rate = perSecond(turns++);
      const operations = Math.min(most, (rate * ms) / 1_000);
      calls += operations;
      return Promise.resolve({ operations, ms: (1_000 * operations) / rate });
    },
    mark: () => Promise.resolve(calls),
  };
}

const measure = (needs: RowNeeds, ...systems: Contender<number>[]): Promise<Phases<number>> =>
  alternate(systems, planOf(needs, { quick: false }), new AbortController().signal);
const pair = (rate: (turn: number) => number, operationsMin?: number): Contender<number>[] => [
  system('coterie', rate, operationsMin),
  system('redis', () => 50_000),
];

describe('alternation', () => {
  it('gives fast and slow systems the same cold calls and warm-up, and ends when the ratio is stable', async () => {
    const { cold, warm } = await measure({ cold: 1_000, serial: 3_000, warmUp: 20_000 }, ...pair(() => 1_000));
    for (const name of ['coterie', 'redis']) {
      const { turns, figures, shortfall } = warm!.get(name)!;
      expect(cold!.get(name)!.figures).toBe(1_000);
      expect([figures - totalOf(turns).operations, turns.length, shortfall]).toEqual([24_000, 6, undefined]);
    }
  });

  it('bounds the turns of an unstable ratio', async () => {
    const { warm } = await measure({ warmUp: 100 }, ...pair((turn) => (turn % 2 === 0 ? 1_000 : 3_000)));
    expect(warm!.get('coterie')!.turns).toHaveLength(16);
  });

  it.each([
    [10_000, 44, undefined],
    [1_000, 90, 'only 45,000 of 220,000 calls in the time allowed'],
  ])('continues at %i calls per second for the calls that a system needs', async (rate, turns, shortfall) => {
    const { warm } = await measure({ warmUp: 100 }, ...pair(() => rate, 220_000));
    expect([warm!.get('redis')!.turns.length, warm!.get('coterie')!.shortfall]).toEqual([turns, shortfall]);
  });

  it('bounds the warm-up, and reports that', async () => {
    const { warm } = await measure({ warmUp: 20_000 }, ...pair(() => 10));
    expect(warm!.get('coterie')!.shortfall).toBe('only 600 of 20,000 warm-up calls in the time allowed');
  });

  it.skipIf(lacks('signals'))('runs one system at a time, and resumes all after a failure', async () => {
    const running = new Set(['coterie', 'redis']);
    const overlaps: string[] = [];
    const systems = pair(() => 1_000).map((each): Contender<number> => ({
      ...each,
      processes: [{ kill: (signal) => (signal === 'SIGSTOP' ? running.delete(each.name) : running.add(each.name)) }],
      run(limit) {
        if (overlaps.length === 4) throw new Error('the leader changed');
        overlaps.push([...running].join());
        return each.run(limit);
      },
    }));
    await expect(measure({ warmUp: 1_000 }, ...systems)).rejects.toThrow('coterie: the leader changed');
    expect(overlaps).toEqual(['coterie', 'redis', 'coterie', 'redis']);
    expect(running.size).toBe(2);
  });
});
