import type { Sample } from './sample.js';

/** A figure has levelled off if it grows by at most `floor` plus a `share` of itself. */
interface Tolerance {
  readonly unit: string;
  readonly floor: number;
  readonly share: number;
  /** Added to the floor in a quick run, which ends before a process has warmed up. */
  readonly warmUp?: number;
  /** It depends on the machine's load or on the C allocator, so a quick run does not judge it. */
  readonly noisy?: true;
  /** The floor applies to each data directory. */
  readonly perStore?: true;
}

const disk = (floor: number): Tolerance => ({ unit: 'MiB', floor, share: 0.25, perStore: true });

/** The floors of files are the steps in which they grow: a write buffer, a segment. */
export const tolerances = {
  heap: { unit: 'MiB', floor: 2, share: 0, warmUp: 2 },
  buffers: { unit: 'MiB', floor: 16, share: 0.25 },
  RSS: { unit: 'MiB', floor: 32, share: 0.25, noisy: true },
  'table entries': { unit: '', floor: 200, share: 0.1 },
  // A running checkpoint has up to eight.
  descriptors: { unit: '', floor: 8, share: 0 },
  timers: { unit: '', floor: 10, share: 0.1 },
  keys: { unit: '', floor: 50, share: 0.1 },
  files: { unit: '', floor: 16, share: 0.25 },
  // Level 0 collects four write buffers, which can take most of a quick run.
  'LevelDB tables': { ...disk(24), warmUp: 24 },
  'LevelDB logs': disk(12),
  'MANIFEST and LOG': disk(1),
  'Raft log': disk(32),
  history: disk(12),
  'other files': disk(1),
  'CPU per operation': { unit: 'µs', floor: 0, share: 0.5, noisy: true },
} as const satisfies Partial<Record<keyof Sample, Tolerance>>;

/**
 * What the manual states.
 *
 * This is the first term of its "5 × the live data + 2 GiB":
 *
 * - LevelDB, including deleted and replaced values: 3 × live + 128 MiB.
 * - History, the log, and the free space that a checkpoint requires: about 1 GiB.
 * - A snapshot and the retained log, while a member catches up: 2 × live + about 900 MiB.
 */
const levelMiBMax = (live: number): number => 3 * live + 128;
const lockCostMax = 1.5;
const samplesMin = 4;

const shown = (n: number): number => Number(n.toPrecision(3));
const quantile = (values: readonly number[], q: number): number =>
  values.toSorted((a, b) => a - b)[Math.round(q * (values.length - 1))]!;

/**
 * Names each figure that does not level off, or exceeds its documented bound.
 *
 * The first quarter of a run is warm-up. Most figures are sawtooths, so the low values of the last quarter are compared
 * with the high ones of the second. Steady growth from zero nearly doubles between them.
 */
export function failuresOf(samples: readonly Sample[], quick: boolean): string[] {
  if (samples.length < samplesMin) return [`only ${samples.length} samples were taken: run it for longer`];
  const quarter = (n: number) => samples.slice(((n - 1) * samples.length) / 4, (n * samples.length) / 4);
  const failures: string[] = [];
  for (const name of Object.keys(tolerances) as (keyof typeof tolerances)[]) {
    const { unit, floor, share, noisy, perStore, warmUp = 0 }: Tolerance = tolerances[name];
    const valuesIn = (n: number): number[] => quarter(n).map((sample) => sample[name]);
    const [early, late] = [quantile(valuesIn(2), 3 / 4), quantile(valuesIn(4), 1 / 4)];
    if (
      late > early * (1 + share) + floor * (perStore ? samples[0]!.stores : 1) + (quick ? warmUp : 0) &&
      !(quick && noisy)
    )
      failures.push(`${name} does not level off: from ${shown(early)} to ${shown(late)} ${unit}`.trim());
  }
  const bound = (name: string, value: number, max: number): void => {
    if (value > max) failures.push(`${name} is ${shown(value)}, above the bound of ${shown(max)}`);
  };
  const { live = 0 } = samples.at(-1)!;
  bound("the peak of LevelDB's files in MiB", levelPeak(samples), levelMiBMax(live));
  const lockCosts = samples.map((sample) => sample['lock cost'] ?? 1);
  if (!quick) bound('the relative cost of a free lock', quantile(lockCosts, 3 / 4), lockCostMax);
  return failures;
}

/** How many times its planned length a quick run may take. */
export const extensionFactor = 4;

/**
 * Runs a workload for as long as its verdict needs.
 *
 * On a slow machine, a quick run has about six samples and two checkpoints, so one rise of a sawtooth looks like
 * growth. A workload with a finding therefore continues, once, and is judged on all its samples. Steady growth is then
 * larger against the same tolerance, and a peak above a bound still counts.
 *
 * @param sampleUntil continues the workload up to so many seconds from its start, and returns all samples
 * @returns the findings that extended the run. One that levels off passes, but may still show wasted memory.
 */
export async function sampleForVerdict(
  { seconds, quick }: { readonly seconds: number; readonly quick: boolean },
  sampleUntil: (seconds: number) => Promise<readonly Sample[]>,
): Promise<readonly string[]> {
  const samples = await sampleUntil(seconds);
  const findings = quick ? failuresOf(samples, quick) : [];
  if (findings.length > 0) await sampleUntil(extensionFactor * seconds);
  return findings;
}

/** In MiB. */
export function levelPeak(samples: readonly Sample[]): number {
  return Math.max(...samples.map((each) => each['LevelDB tables'] + each['LevelDB logs'] + each['MANIFEST and LOG']));
}
