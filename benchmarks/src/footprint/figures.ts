import { table } from '../table.js';
import type { StateChange } from './footprint-orders.js';

/** One row of the suite `footprint`. Figures that a row does not have are left out. */
export interface Figures {
  readonly case: string;
  readonly system: string;
  /** Resident memory of the member that has most. */
  readonly rssMiB?: number;
  /** How long it took; of several times the median. */
  readonly ms?: number;
  readonly longestMs?: number;
  /** How much of `ms` had passed when `openPeer()` was called. */
  readonly calledMs?: number;
  /** The longest time for which the event loop of the member that came back was not free, and that of the leader. */
  readonly stallMs?: number;
  readonly leaderStallMs?: number;
  /** What the member that came back was sent meanwhile. */
  readonly sentMiB?: number;
  /** Resident memory of the leader before, and at its highest. */
  readonly leaderMiB?: number;
  readonly leaderPeakMiB?: number;
  /** What a reader of the figures must know. */
  readonly note?: string;
}

export const mebibytes = (bytes: number): number => bytes / 2 ** 20;

const number = (n: number | undefined, digits = 0): string =>
  n === undefined ? '' : n.toLocaleString('en-US', { minimumFractionDigits: digits, maximumFractionDigits: digits });

const columns: readonly (readonly [string, (figures: Figures) => string])[] = [
  ['case', (figures) => figures.case],
  ['system', (figures) => figures.system],
  ['MiB', ({ rssMiB }) => number(rssMiB)],
  ['ms', ({ ms }) => number(ms)],
  ['longest', ({ longestMs }) => number(longestMs)],
  ['to openPeer', ({ calledMs }) => number(calledMs)],
  ['stall ms', ({ stallMs }) => number(stallMs)],
  ['leader’s', ({ leaderStallMs }) => number(leaderStallMs)],
  ['MiB sent', ({ sentMiB }) => number(sentMiB, 1)],
  ['leader MiB', ({ leaderMiB }) => number(leaderMiB)],
  ['highest', ({ leaderPeakMiB }) => number(leaderPeakMiB)],
];

/** The rows as one table, with their notes below. Columns that no row has are left out. */
export function printFigures(rows: readonly Figures[]): string {
  const used = columns.filter(([, show]) => rows.some((row) => show(row) !== ''));
  const notes = rows.flatMap((row) => (row.note === undefined ? [] : [`${row.case}, ${row.system}: ${row.note}`]));
  return [
    table([used.map(([title]) => title), ...rows.map((row) => used.map(([, show]) => show(row)))]),
    ...notes,
  ].join('\n');
}

/** What a member said of itself, from a moment on: `no-quorum, ready after 120 ms`. */
export function statesSince(changes: readonly StateChange[], sinceMs: number): string {
  const before = changes.findLast(({ atMs }) => atMs <= sinceMs);
  const after = changes.filter(({ atMs }) => atMs > sinceMs);
  const said = after.map(({ state, atMs }) => `${state} after ${(atMs - sinceMs).toFixed(0)} ms`);
  return [...(before === undefined ? [] : [before.state]), ...said].join(', ');
}
