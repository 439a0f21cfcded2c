import type { MicroRow } from '../suite.js';
import { table } from '../table.js';
import type { Memory } from './queue-process.js';

/** In a latency row, `usPerOp` is the median and `opsPerSec` its inverse. */
export interface QueueRow extends MicroRow {
  readonly what: string;
  readonly jobs: number;
  readonly p99Us?: number;
  /** Of each process in a backlog row: the highest of all runs. */
  readonly memory?: readonly Memory[];
}

/** A figure of the run, and the limit that it must keep. */
export interface Verdict {
  readonly line: string;
  readonly missed: boolean;
}

const mib = 2 ** 20;
const shown = (value: number | undefined, digits = 0): string =>
  value === undefined || Number.isNaN(value)
    ? '-'
    : value.toLocaleString('en-US', { minimumFractionDigits: digits, maximumFractionDigits: digits });
const find = (rows: readonly QueueRow[], name: string, system: string): QueueRow | undefined =>
  rows.find((row) => row.case === name && row.system === system);

/** The tables of rates, latencies and memory. Those without rows are left out. */
export function queueTables(rows: readonly QueueRow[]): string[] {
  const compared = (row: QueueRow, label: string, figure: (of: QueueRow) => number, digits: number): string[] => {
    const [own = NaN, other = NaN] = ['coterie', 'bullmq']
      .map((system) => find(rows, row.case, system))
      .map((of) => of && figure(of));
    return [label, shown(row.jobs), shown(own, digits), shown(other, digits), shown(own / other, 2)];
  };
  const firsts = rows.filter((row) => rows.find((other) => other.case === row.case) === row);
  const rates = firsts
    .filter(({ p99Us }) => p99Us === undefined)
    .map((row) => compared(row, `${row.case}: ${row.what}`, (of) => of.opsPerSec, 0));
  const latencies = firsts
    .filter(({ p99Us }) => p99Us !== undefined)
    .flatMap((row) => [
      compared(row, `${row.case}: ${row.what}, median`, (of) => of.usPerOp / 1_000, 2),
      compared(row, `${row.case}: ${row.what}, p99`, (of) => (of.p99Us ?? NaN) / 1_000, 2),
    ]);
  const memory = rows.flatMap((row) =>
    (row.memory ?? []).map(({ rssBefore, rss, heap }, i) => [
      `${row.case}, process ${i + 1}`,
      ...[rssBefore, rss, heap].map((bytes) => shown(bytes / mib)),
    ]),
  );
  const columns = ['jobs', 'coterie', 'bullmq', 'coterie / bullmq'];
  return [
    [['queue: jobs per second', ...columns], ...rates],
    [['queue: latency in ms', ...columns], ...latencies],
    [['queue: memory in MiB', 'RSS before draining', 'peak RSS', 'peak heap'], ...memory],
  ]
    .filter((lines) => lines.length > 1)
    .map(table);
}

/** Checks each requirement whose rows were measured. */
export function queueVerdicts(rows: readonly QueueRow[]): Verdict[] {
  const rate = (name: string, system = 'coterie'): number => find(rows, name, system)?.opsPerSec ?? NaN;
  const peak = (kind: 'rss' | 'heap'): number =>
    Math.max(...(find(rows, 'backlog-large', 'coterie')?.memory?.map((each) => each[kind] / mib) ?? [NaN]));
  const requirements = [
    ['drain-64, coterie / bullmq', rate('drain-64') / rate('drain-64', 'bullmq'), 'at least', 0.3],
    ['backlog-large / backlog-small', rate('backlog-large') / rate('backlog-small'), 'at least', 0.7],
    ['backlog-large, peak RSS in MiB', peak('rss'), 'at most', 640],
    ['backlog-large, peak heap in MiB', peak('heap'), 'at most', 256],
  ] as const;
  return requirements.map(([title, value, side, limit]) => {
    const missed = side === 'at least' ? value < limit : value > limit;
    const figure = Number.isNaN(value) ? 'not measured' : shown(value, side === 'at least' ? 2 : 0);
    return { line: `${title} (required: ${side} ${limit}): ${figure}${missed ? ' MISSED' : ''}`, missed };
  });
}
