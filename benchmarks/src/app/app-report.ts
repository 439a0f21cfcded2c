import { marginText } from '../method/stability.js';
import type { Run } from '../report/run.js';
import { marginLegend, whole } from '../report/tables.js';
import { table } from '../table.js';
import type { AppRow } from './app-row.js';
import { layouts, setups, traffic } from './setups.js';

const { connections, scheduledPerSec, users } = traffic;

const fixed = (value: number | undefined, digits: number): string => value?.toFixed(digits) ?? '-';

const legendOf = (rows: readonly AppRow[]): string[] => (rows.some((row) => row.unresolved) ? [marginLegend] : []);

/** One line for each cause. Any of them fails the run. */
export const failuresOf = (rows: readonly AppRow[]): string[] =>
  rows.flatMap((row) =>
    Object.entries(row.errorCodes).map(([cause, count]) => `${row.case}, ${row.system}: ${count} × ${cause}`),
  );

/** What the suite prints: a table for each layout and load, then the notes. */
export function appTables(rows: readonly AppRow[]): string[] {
  const tables = layouts.flatMap(({ name, description }) => {
    const own = rows.filter((row) => row.case === name);
    return own.length === 0 ? [] : [`${name}: ${description}`, saturatedTable(own), scheduledTable(own)];
  });
  const shortfalls = rows.flatMap((row) => (row.note === undefined ? [] : `${row.case}, ${row.system}: ${row.note}`));
  const notes = [...failuresOf(rows), ...shortfalls, ...legendOf(rows)];
  return notes.length === 0 ? tables : [...tables, notes.join('\n')];
}

function saturatedTable(rows: readonly AppRow[]): string {
  return table([
    [`${connections} connections`, 'requests/s', 'ratio', 'CPU ms/request', 'commits/request', 'failures'],
    ...rows.map((row) => {
      const [ratio] = row.ratios ?? [];
      return [
        row.system,
        whole(row.opsPerSec) + (ratio === undefined ? marginText(row) : ''),
        ratio === undefined ? '-' : `${ratio.value.toFixed(2)} of ${ratio.against}${marginText(ratio)}`,
        fixed(row.saturated.cpuMsPerRequest, 2),
        fixed(row.saturated.commitsPerRequest, 2),
        whole(row.errors),
      ];
    }),
  ]);
}

function scheduledTable(rows: readonly AppRow[]): string {
  return table([
    [`${scheduledPerSec} requests/s`, 'p50 ms', 'p99 ms', 'CPU ms/request', 'commits/request'],
    ...rows.map(({ system, scheduled }) => [
      system,
      fixed(scheduled.p50Ms, 1),
      fixed(scheduled.p99Ms, 1),
      fixed(scheduled.cpuMsPerRequest, 2),
      fixed(scheduled.commitsPerRequest, 2),
    ]),
  ]);
}

/** @returns why the performance page cannot show this run, or undefined if it can */
export function whyUnpublishable({ quick, seconds, rows }: Run): string | undefined {
  if (quick || (seconds !== undefined && seconds < 1)) return 'is a quick run';
  for (const layout of layouts) {
    for (const { name } of setups.filter((setup) => !setup.syncsAlways)) {
      const row = (rows as readonly AppRow[]).find((each) => each.case === layout.name && each.system === name);
      if (row === undefined) return `lacks "${layout.name}" of ${name}`;
    }
  }
  return failuresOf(rows as readonly AppRow[]).length === 0 ? undefined : 'has failures';
}

/** The performance page's table, with the paragraphs before and after it. */
export function appSummary(run: Run): { before: string; lines: string[][]; after: string } {
  const rows = run.rows as readonly AppRow[];
  const lines = rows.map(({ case: layout, system, opsPerSec, ratios: [ratio] = [], scheduled }) => [
    `${layouts.find(({ name }) => name === layout)!.title}: ${setups.find(({ name }) => name === system)!.title}`,
    whole(opsPerSec) + (ratio ? ` (${ratio.value.toFixed(2)}×${ratio.unresolved ? ' unresolved' : ''})` : ''),
    fixed(scheduled.p50Ms, 1),
    fixed(scheduled.p99Ms, 1),
    fixed(scheduled.commitsPerRequest, 2),
  ]);
  const before = [
    `An [Express shop](../../benchmarks/README.md#app) with sessions, a rate limit, a cache, jobs and locks.`,
    `Throughput is measured with ${connections} connections, and the other columns at ${scheduledPerSec} requests/s.`,
    `It has ${whole(users)} users, and all processes share ${run.machine.cores} cores.`,
  ];
  const after = [
    'In the rows marked "recommended", both systems write less. Coterie has `touchAfterMs: 600_000` for sessions and',
    '`slack: 10` for the rate limit, and the session store of Redis has `disableTouch`. Sessions last an hour.',
    'Each ratio compares Coterie with the row of Redis above it.',
    'With its default settings, Redis acknowledges a write before it is on disk or on a replica.',
    ...legendOf(rows),
  ];
  return {
    before: before.join(' '),
    lines: [['Setup', 'Requests/s', 'p50 ms', 'p99 ms', 'Commits per request'], ...lines],
    after: after.join(' '),
  };
}
