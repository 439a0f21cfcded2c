import { rangeKeys } from './calls.js';

/** The options that only the suite `costs` has. */
export interface CostOptions {
  /** The version of a stored release, or a built checkout. The default is this checkout. */
  readonly build?: string | undefined;
  readonly keys?: number | undefined;
  readonly valueBytes?: number | undefined;
  readonly memoryBytes?: number | undefined;
  /** What to do with the recorded counts. */
  readonly records?: 'check' | 'record' | undefined;
}

/** For `parseArgs`. */
export const costFlags = {
  build: { type: 'string' },
  keys: { type: 'string' },
  'value-bytes': { type: 'string' },
  'memory-mib': { type: 'string' },
  check: { type: 'boolean' },
  record: { type: 'boolean' },
} as const;

/** For `--help`. */
export const costUsage: readonly string[] = [
  '  --build B      costs, habits: a stored release (0.9.0) or a built checkout; --against accepts both too',
  '  --keys N, --value-bytes N, --memory-mib N   costs: the store (default 5000 keys of 256 bytes, 512 MiB)',
  '  --check, --record   costs: compares the counts with benchmarks/results/costs.json, or writes them there',
];

type Sizes = 'keys' | 'value-bytes' | 'memory-mib';
type Given = Partial<
  Record<Sizes | 'build' | 'against' | 'clients', string> & Record<'check' | 'record' | 'quick', boolean>
>;

function wholeNumber(given: Given, flag: Sizes, min: number, max: number): number | undefined {
  if (given[flag] === undefined) return undefined;
  const value = Number(given[flag]);
  if (Number.isInteger(value) && value >= min && value <= max) return value;
  throw new Error(`--${flag} must be a whole number from ${min} to ${max}`);
}

/** @throws Error that says what is wrong with the arguments */
export function costOptionsOf(given: Given, suites: readonly string[]): CostOptions {
  const isGiven = (flag: string): boolean => (given[flag as keyof Given] ?? false) !== false;
  if (isGiven('build') && !suites.some((suite) => ['costs', 'habits'].includes(suite))) {
    throw new Error('--build applies only to the suites costs and habits');
  }
  const own = Object.keys(costFlags).find((flag) => flag !== 'build' && isGiven(flag));
  if (own !== undefined && !suites.includes('costs')) throw new Error(`--${own} applies only to the suite costs`);
  const records = (['check', 'record'] as const).find(isGiven);
  // Records are valid only for the conditions under which they were made.
  const conflict = ['record', 'keys', 'value-bytes', 'memory-mib', 'clients', 'quick', 'against'].find(
    (flag) => flag !== records && isGiven(flag),
  );
  if (records !== undefined && conflict !== undefined) {
    throw new Error(`--${records} cannot be combined with --${conflict}`);
  }
  const memoryMiB = wholeNumber(given, 'memory-mib', 64, 65_536);
  return {
    build: given.build,
    keys: wholeNumber(given, 'keys', rangeKeys, 1_000_000),
    valueBytes: wholeNumber(given, 'value-bytes', 1, 4096),
    memoryBytes: memoryMiB === undefined ? undefined : memoryMiB * 2 ** 20,
    records,
  };
}
