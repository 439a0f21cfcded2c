import type { Build } from './builds.js';
import type { Counts } from './counts.js';
import type { CpuRatio } from './cpu-time.js';

/** The figures of one case. */
export interface CostRow {
  readonly case: string;
  readonly callers: number;
  /** One for each build. */
  readonly counts: readonly Counts[];
  readonly cpu: CpuRatio | undefined;
}

const columns: readonly (readonly [keyof Counts, title: string, width: number])[] = [
  ['commits', 'commits', 9],
  ['reads', 'reads', 7],
  ['promises', 'promises', 13],
  ['heapBytes', 'heap bytes', 17],
  ['writtenBytes', 'written bytes', 15],
];
/** Rows are printed as they finish, so the widths are fixed. */
const widths = [...columns.map(([, , width]) => width), 19, 6, 12];

const line = (name: string, cells: readonly string[]): string =>
  [name.padEnd(20), ...cells.map((cell, i) => cell.padStart(widths[i]!))].join(' ');

/** Whole numbers from 100, and at most one decimal below. */
function figure(value: number): string {
  return Number.isNaN(value) ? '-' : String(Number(value.toFixed(value < 100 ? 1 : 0)));
}

/** The lines above the rows. */
export function heading(builds: readonly Build[], callers: number): string {
  const titles = [...columns.map(([, title]) => title), ...(builds.length > 1 ? ['CPU µs', 'ratio', 'runs'] : [])];
  const names = builds.map(({ name }) => name).join(' / ');
  return `Per call (${names}). Commits, reads and promises have 1 caller, the rest ${callers}.\n${line('case', titles)}`;
}

/** One row of the table. */
export function rowLine({ case: name, counts, cpu }: CostRow): string {
  const cells = columns.map(([count]) => counts.map((ofBuild) => figure(ofBuild[count])).join(' / '));
  if (cpu === undefined) return line(name, cells);
  const spread = `${Math.min(...cpu.runs).toFixed(2)} to ${Math.max(...cpu.runs).toFixed(2)}`;
  return line(name, [...cells, cpu.us.map(figure).join(' / '), cpu.ratio.toFixed(2), spread]);
}
