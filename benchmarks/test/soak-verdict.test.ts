import { describe, expect, test } from 'vitest';
import type { Sample } from '../src/soak/sample.js';
import { failuresOf, sampleForVerdict, tolerances } from '../src/soak/verdict.js';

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

/** A quick run on a machine that takes `perRun` samples in the planned time. */
async function quickRun(perRun: number, history: (at: number) => number) {
  let samples: Sample[] = [];
  const findings = await sampleForVerdict({ seconds: 120, quick: true }, (seconds) => {
    const length = (perRun * seconds) / 120;
    samples = Array.from({ length }, (_, at) => ({ ...flat, history: history(at) }) as Sample);
    return Promise.resolve(samples);
  });
  return { samples, findings, failures: failuresOf(samples, true) };
}

describe.each([3, 4, 5, 6, 7, 8, 12, 20])('a quick run with %i samples', (perRun) => {
  test('accepts each sawtooth whose period fits into it, at each phase', async () => {
    for (let period = 2; period <= perRun; period++)
      for (let phase = 0; phase < period; phase++) {
        const { failures } = await quickRun(perRun, (at) => 4 + (100 * ((at + phase) % period)) / period);
        expect(failures, `period ${period}, phase ${phase}`).toEqual([]);
      }
  });

  test('reports all steady growth that its first samples show', async () => {
    let shown = 0;
    for (const start of [0, 20, 200])
      for (let slope = 0.5; slope < 200; slope *= 1.1) {
        const { samples, failures } = await quickRun(perRun, (at) => start + slope * at);
        if (failuresOf(samples.slice(0, Math.max(4, perRun)), true).length === 0) continue;
        shown++;
        expect(failures, `${start} + ${slope} per sample`).toEqual([expect.stringContaining('history does not')]);
      }
    expect(shown).toBeGreaterThan(50);
  });
});

test('a quick run without a finding ends on time', async () => {
  expect((await quickRun(6, () => 4)).samples).toHaveLength(6);
});

test('a step that levels off passes, and is named', async () => {
  const { findings, failures } = await quickRun(6, (at) => (at < 4 ? 4 : 40));
  expect(findings).toEqual(['history does not level off: from 4 to 40 MiB']);
  expect(failures).toEqual([]);
});
