import { marginText } from '../method/stability.js';
import { marginLegend, whole } from '../report/tables.js';
import { table } from '../table.js';
import type { AppRow } from './app-row.js';
import { layouts, traffic } from './setups.js';

const { connections, scheduledPerSec } = traffic;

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
    [`${connections} connections`, 'requests/s', 'ratios', 'CPU ms/request', 'commits/request', 'failures'],
    ...rows.map((row) => [
      row.system,
      whole(row.opsPerSec) + (row.ratios === undefined ? marginText(row) : ''),
      row.ratios?.map((ratio) => `${ratio.value.toFixed(2)} of ${ratio.against}${marginText(ratio)}`).join(', ') ?? '-',
      fixed(row.saturated.cpuMsPerRequest, 2),
      fixed(row.saturated.commitsPerRequest, 2),
      whole(row.errors),
    ]),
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
