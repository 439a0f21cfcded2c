import { expect, test } from 'vitest';
import type { Sample } from '../src/soak/sample.js';
import { failuresOf, tolerances } from '../src/soak/verdict.js';

const flat = { ...Object.fromEntries(Object.keys(tolerances).map((name) => [name, 1])), stores: 1, live: 1_000 };
const run = (figures: (at: number) => object) =>
  Array.from({ length: 40 }, (_, at) => ({ ...flat, ...figures(at) }) as Sample);

test.each(Object.keys(tolerances))('steady growth of %s is reported, but a sawtooth or warm-up is not', (name) => {
  const failures = (value: (at: number) => number) =>
    failuresOf(
      run((at) => ({ [name]: value(at) })),
      false,
    );
  expect(failures((at) => (name === 'table entries' ? 100 : 10) * at)).toEqual([
    expect.stringContaining(`${name} does not level off`),
  ]);
  expect(failures((at) => 50 * (at % 7))).toEqual([]);
  expect(failures((at) => 50 * Math.min(at, 10))).toEqual([]);
});

test('a constant figure fails above its bound, and a quick run ignores CPU time', () => {
  const samples = run((at) => ({ 'LevelDB tables': 3_200, 'lock cost': 2, 'CPU per operation': at }));
  expect(failuresOf(samples, false)).toHaveLength(3);
  expect(failuresOf(samples, true)).toEqual([expect.stringContaining("the peak of LevelDB's files")]);
});
