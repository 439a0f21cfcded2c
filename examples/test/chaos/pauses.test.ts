import { describe, expect, test } from 'vitest';
import type { Operation } from '../../src/chaos/operation.js';
import { longestPauses } from '../../src/chaos/pauses.js';
import { Reach } from '../../src/chaos/reach.js';

describe('outages, in which no majority was up and connected', () => {
  const names = ['a', 'b', 'c', 'd', 'e'];
  /** Changes at 1, 2, 3 …; all of five members are up from 0 on. */
  const outagesOf = (...changes: ((reach: Reach) => void)[]) => {
    let now = 0;
    const reach = new Reach(names, () => now);
    for (const name of names) reach.up(name, true);
    for (const change of changes) {
      now++;
      change(reach);
    }
    return reach.outages.filter(({ from, to }) => from < to);
  };
  const cut = (from: string, to: string) => (reach: Reach) => reach.reaches(from, to, false);
  const heal = (from: string, to: string) => (reach: Reach) => reach.reaches(from, to, true);
  const down = (name: string) => (reach: Reach) => reach.up(name, false);

  test('do not occur while three of five members are up', () => {
    expect(outagesOf(down('a'), down('b'))).toEqual([]);
    expect(outagesOf(down('a'), down('b'), down('c'), (reach) => reach.up('a', true))).toEqual([{ from: 3, to: 4 }]);
  });

  test('count a link only if it works in both directions', () => {
    expect(outagesOf(down('a'), cut('b', 'c'))).toEqual([]);
    expect(outagesOf(down('a'), cut('b', 'c'), cut('e', 'd'), heal('e', 'd'))).toEqual([{ from: 3, to: 4 }]);
    expect(outagesOf(down('a'), down('b'), cut('c', 'e'))).toEqual([{ from: 3, to: Infinity }]);
  });
});

describe('the longest time without a write', () => {
  const write = (return_ns: number): Operation => ({
    ...{ client: 1, call_ns: return_ns - 1, return_ns, key: 'x', op: 'put', input: { value: 'v' } },
    output: { value: 'v', modRevision: 1, ok: true },
  });
  const read: Operation = { ...write(35), op: 'get', input: {} };
  const failed: Operation = { ...write(36), output: null, return_ns: null };
  const done = (fault: string, from: number) => ({ fault, from, names: [] });

  test('is attributed to the fault during which most of it passed', () => {
    const writes = [10, 19, 40, 45, 51, 58].map(write);
    expect(longestPauses([...writes, read, failed], [], [done('cut', 5), done('killed', 20), done('cut', 50)])).toEqual(
      new Map([
        ['cut', { from: 10, to: 19 }],
        ['killed', { from: 19, to: 40 }],
      ]),
    );
  });

  test('excludes outages, in which no write was possible', () => {
    const outages = [
      { from: 0, to: 12 },
      { from: 20, to: 35 },
    ];
    expect(longestPauses([10, 18, 40].map(write), outages, [done('all killed', 0)])).toEqual(
      new Map([['all killed', { from: 12, to: 18 }]]),
    );
  });
});
