/** The counts that have records. Written bytes do not, because timers decide how many checkpoints a run has. */
export const recordedCounts = ['commits', 'reads', 'promises', 'heapBytes'] as const;
export type RecordedCount = (typeof recordedCounts)[number];

/** The counts of one case. */
export type Values = Readonly<Record<RecordedCount, number>>;

/** What a case is expected to cost. */
export interface CaseRecord extends Values {
  /** A count without a tolerance must repeat exactly. */
  readonly tolerancePercent: Readonly<Partial<Record<RecordedCount, number>>>;
}

/**
 * - `lower`: a gain that should be recorded. It passes, because another machine or Node version may be the cause.
 * - `stale`: a gain that no noise explains. It fails, because its record would hide the next loss.
 */
export type Verdict = 'ok' | 'higher' | 'lower' | 'stale';

/** One count of one case, compared with its record. */
export interface Cell {
  readonly count: RecordedCount;
  readonly recorded: number;
  /** The measurement that is nearest to the record. */
  readonly measured: number;
  readonly tolerancePercent: number;
  readonly verdict: Verdict;
}

/** A cell with more noise than this must be made quieter, or lose its record. */
export const tolerancePercentMax = 15;
const stalePercent = 25;

function verdictOf(measured: number, recorded: number, tolerancePercent: number): Verdict {
  if (measured * 100 > recorded * (100 + tolerancePercent)) return 'higher';
  if (measured * 100 < recorded * (100 - stalePercent)) return 'stale';
  return measured * 100 < recorded * (100 - tolerancePercent) ? 'lower' : 'ok';
}

/**
 * Judges each count by the attempt that is nearest to its record. A real change shows in every attempt, and a
 * disturbance rarely does.
 */
export function judge(record: CaseRecord, attempts: readonly Values[]): Cell[] {
  return recordedCounts.map((count) => {
    const recorded = record[count];
    const tolerancePercent = record.tolerancePercent[count] ?? 0;
    const values = attempts.map((attempt) => attempt[count]);
    const measured = values.reduce((a, b) => (Math.abs(b - recorded) < Math.abs(a - recorded) ? b : a));
    return { count, recorded, measured, tolerancePercent, verdict: verdictOf(measured, recorded, tolerancePercent) };
  });
}

/** Whether the cell fails the check. */
export const fails = ({ verdict }: Cell): boolean => verdict === 'higher' || verdict === 'stale';

/** Says what is wrong with a cell that is not `ok`, and what to do about it. */
export function advice(name: string, { count, measured, recorded, tolerancePercent, verdict }: Cell): string {
  const found = `${name}: ${count} is ${measured}, and the record is ${recorded} ± ${tolerancePercent} %.`;
  const command = `npm run bench -- costs --record --cases ${name}`;
  return verdict === 'higher'
    ? `${found} Remove the new cost, or explain it in a line of CHANGELOG.md and raise the record: ${command}`
    : `${found} Lower the record, so that the gain is kept: ${command}`;
}
