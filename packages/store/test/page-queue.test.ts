import { setImmediate as turn } from 'node:timers/promises';
import { describe, expect, it } from 'vitest';
import { PageQueue } from '../src/read/page-queue.js';

describe('PageQueue', () => {
  it.each([
    [0, 16],
    [60, 4],
    [10_000, 3],
  ])(
    'if the last page took %i reads, runs at most %i pages at once, in order, even if some fail',
    async (reads, most) => {
      const queue = new PageQueue();
      queue.lastReads = reads;
      const started: number[] = [];
      let [running, peak] = [0, 0];
      const pages = Array.from({ length: 40 }, (_, at) =>
        queue.run(async () => {
          started.push(at);
          peak = Math.max(peak, ++running);
          await turn();
          running--;
          if (at % 2 === 0) throw new Error('unreadable');
        }),
      );
      const outcomes = await Promise.allSettled(pages);
      expect(outcomes.filter(({ status }) => status === 'rejected')).toHaveLength(20);
      expect(started).toEqual(pages.map((_, at) => at));
      expect(peak).toBe(most);
    },
  );
});
