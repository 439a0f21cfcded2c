// The tables of the suites `cluster` and `overview`, shared by the terminal, the HTML report and the docs.
import { otherName } from '../method/other-build.js';
import { marginPercentMax, marginText, type Ratio } from '../method/stability.js';
import type { Row } from '../row.js';
import { table } from '../table.js';
import type { Run } from './run.js';

interface Column {
  readonly name: string;
  readonly title: string;
  readonly color: string;
}

/** The colors stay distinct with color-vision deficiency. */
const ownSystems: readonly Column[] = [
  { name: 'coterie', title: 'Coterie, in-process', color: '#0072b2' },
  { name: 'coterie-budget', title: "Coterie, with etcd's memory", color: '#332288' },
  { name: 'coterie-remote', title: 'Coterie, connect()', color: '#56b4e9' },
  { name: 'coterie-go', title: 'Coterie, etcd gateway', color: '#009e73' },
  { name: 'coterie-host', title: 'Coterie, shared: host', color: '#56b4e9' },
  { name: 'coterie-worker', title: 'Coterie, shared: worker', color: '#009e73' },
  { name: 'etcd-go', title: 'etcd, Go client', color: '#e69f00' },
  { name: 'redis', title: 'Redis', color: '#d55e00' },
  { name: 'urls', title: 'Your cluster', color: '#0072b2' },
  { name: 'floor', title: 'Floor', color: '#999999' },
];

/** The systems in the order of their columns. The other build follows this one, in a translucent color. */
export const systems: readonly Column[] = ownSystems.flatMap(({ name, title, color }) => [
  { name, title, color },
  ...(name.startsWith('coterie')
    ? [{ name: otherName(name), title: title.replace('Coterie', 'Other build'), color: `${color}66` }]
    : []),
]);

/** The cases of one table and its chart. */
export interface Section {
  readonly id: string;
  readonly title: string;
  readonly cases: readonly string[];
}

/** The table of the suite `network`. */
export const networkSection: Section = {
  id: 'network',
  title: 'Clients on all members',
  cases: ['spread-put', 'spread-get', 'spread-lock'],
};

/** Each case is in exactly one section. */
export const sections: readonly Section[] = [
  { id: 'puts', title: 'Puts', cases: ['put'] },
  { id: 'cold', title: 'The first 1,000 calls', cases: ['cold-put', 'cold-get'] },
  { id: 'open', title: 'Latency under an open loop', cases: ['open'] },
  { id: 'reads', title: 'Reads', cases: ['get', 'get-lease', 'get-serializable', 'range-random', 'range', 'mixed'] },
  { id: 'large', title: 'A store of 1,000,000 keys', cases: ['put-large', 'get-large', 'range-large'] },
  { id: 'old', title: 'Old revisions', cases: ['get-old', 'get-older', 'get-old-hot', 'range-old', 'range-older'] },
  { id: 'updates', title: 'Compare-and-swap and leases', cases: ['cas', 'cas-hot', 'keep-alive'] },
  { id: 'watches', title: 'Watches', cases: ['watch'] },
  { id: 'members', title: 'Cluster size', cases: ['members'] },
  { id: 'values', title: 'Value size', cases: ['values'] },
  { id: 'host', title: 'One host', cases: ['host-put', 'host-get', 'host-lock'] },
  networkSection,
];

const names: Readonly<Record<string, string>> = {
  put: 'Put',
  'cold-put': 'Cold put',
  'cold-get': 'Cold linearizable get',
  get: 'Linearizable get',
  'get-lease': 'Lease get',
  'get-serializable': 'Serializable get',
  range: 'Cached range of 100',
  'range-random': 'Random range of 100',
  'put-large': 'Put, 1,000,000 keys',
  'get-large': 'Linearizable get, 1,000,000 keys',
  'range-large': 'Random range of 100, 1,000,000 keys',
  'spread-put': 'Put',
  'spread-get': 'Linearizable get',
  'spread-lock': 'Contended lock',
  'host-put': 'Put, one host',
  'host-get': 'Get, one host',
  'host-lock': 'Free lock and release',
  'get-old': 'Get, 50,000 revisions ago',
  'get-older': 'Get, 500,000 revisions ago',
  'get-old-hot': 'Get, 100,000 versions ago',
  'range-old': 'Range of 100, 50,000 revisions ago',
  'range-older': 'Range of 100, 500,000 revisions ago',
  mixed: '90 % get, 10 % put',
  cas: 'Swap, cold keys',
  'cas-hot': 'Swap, one hot key',
  'keep-alive': 'Lease keep-alive',
};

/** A whole number with thousands separators. */
export const whole = (n: number): string => Math.round(n).toLocaleString('en-US');
const count = (n: number, noun: string, plural = `${noun}s`): string => `${whole(n)} ${n === 1 ? noun : plural}`;
const ms = (us: number): string => (us / 1000).toLocaleString('en-US', { maximumSignificantDigits: us < 1e5 ? 2 : 3 });

type Labeled = Pick<Row, 'case' | 'clients' | 'members' | 'valueBytes' | 'offeredPerSec'> & {
  readonly watchers?: number | undefined;
  readonly perSecond?: number;
};

/** Identifies a cell or its row within a run. */
export function labelOf(row: Labeled): string {
  if (row.case === 'watch') return count(row.watchers ?? 1, 'watch', 'watches');
  if (row.case === 'open') return `${whole(row.offeredPerSec ?? row.perSecond ?? 0)} puts/s offered`;
  const size = row.valueBytes < 1024 ? `${row.valueBytes} bytes` : `${row.valueBytes / 1024} KiB`;
  const name = row.case === 'members' ? count(row.members, 'member') : row.case === 'values' ? size : names[row.case];
  return `${name ?? row.case}, ${count(row.clients, 'client')}`;
}

/** The rows of a section in the order of display. */
export function rowsOf(rows: readonly Row[], { cases }: Pick<Section, 'cases'>): Row[] {
  return cases.flatMap((name) =>
    rows.filter((row) => row.case === name).sort((a, b) => a.members - b.members || a.clients - b.clients),
  );
}

/** The systems that have one of these rows. */
export const systemsOf = (rows: readonly Row[]) =>
  systems.filter(({ name }) => rows.some((row) => row.system === name));

/** The row of a system for a label, if it was measured. */
export const rowAt = (rows: readonly Row[], label: string, system: string): Row | undefined =>
  rows.find((row) => row.system === system && labelOf(row) === label);

/** The systems that Coterie is compared with. A case has at most one of them. */
const baselines: Readonly<Record<string, string>> = { 'etcd-go': 'etcd', redis: 'Redis' };
const baselineAt = (rows: readonly Row[], label: string): Row | undefined =>
  rows.find((row) => row.system in baselines && labelOf(row) === label);

const times = (ratio: number): string => `${ratio.toFixed(ratio < 1 ? 2 : 1)}×`;

/** A system's throughput divided by that of etcd or Redis. */
export function ratioAt(rows: readonly Row[], label: string, system: string): string {
  const [own, baseline] = [rowAt(rows, label, system), baselineAt(rows, label)];
  if (own === undefined || baseline === undefined || baseline.opsPerSec === 0) return '–';
  return times(own.opsPerSec / baseline.opsPerSec);
}

/** The margin of a row's ratio to etcd or Redis, if the run recorded it. */
export const baselineRatioOf = (row: Row | undefined): Ratio | undefined =>
  row?.ratios?.find(({ against }) => against in baselines);

/** How to read a cell of `sectionTable`. */
export const legend =
  'Each cell has operations per second (± half the range of the runs), then p50 / p99 latency. ' +
  "The last column divides Coterie's throughput by that of etcd or Redis.";

/** How to read a margin. */
export const marginLegend =
  `A ratio, or a rate without a ratio, is unresolved if its margin is unknown or above ${marginPercentMax} %, ` +
  'or if a system did not finish its calls in the time allowed.';

/** @param hasRatio whether another column shows that the row is unresolved */
function cellOf(row: Row | undefined, hasRatio: boolean): string {
  if (row === undefined) return '–';
  const spread = Number.isFinite(row.spread) ? ` ±${Math.round(row.spread! * 50)}%` : '';
  return [
    `${whole(row.opsPerSec)}${spread}`,
    row.opsPerSec === 0 ? 'none finished' : `${ms(row.p50Us)} / ${ms(row.p99Us)} ms`,
    ...(row.errors === 0 ? [] : [count(row.errors, 'error')]),
    ...(row.unresolved && !hasRatio ? ['unresolved'] : []),
  ].join('\n');
}

const shortTitle = ({ title }: Column): string => title.replace('Coterie, ', '').replace('Other build', 'other');

/** This build divided by the other, with two decimals, because the differences are small. */
function againstOtherBuild(rows: readonly Row[], label: string): string {
  const lines = systemsOf(rows).flatMap((system) => {
    const ratio = rowAt(rows, label, system.name)?.ratios?.find(({ against }) => against === otherName(system.name));
    return ratio === undefined ? [] : [`${shortTitle(system)} ${ratio.value.toFixed(2)}×${marginText(ratio)}`];
  });
  return lines.join('\n') || '–';
}

/** A header and one line per case. Cells have line breaks. Empty if the section was not measured. */
export function sectionTable(all: readonly Row[], section: Section): string[][] {
  const rows = rowsOf(all, section);
  if (rows.length === 0) return [];
  const shown = systemsOf(rows);
  // An open loop sets the throughput itself.
  const baseline = section.id === 'open' ? undefined : shown.map(({ name }) => baselines[name]).find(Boolean);
  const compared = baseline ? shown.filter(({ name }) => /^(coterie|other)(?!-go)/.test(name)) : [];
  const hasOtherBuild = shown.some(({ name }) => name.startsWith('other'));
  const ratioOf = (label: string, system: Column): string => {
    const margin = marginText(baselineRatioOf(rowAt(rows, label, system.name)));
    return `${shortTitle(system)} ${ratioAt(rows, label, system.name)}${margin}`;
  };
  const lineOf = (label: string): string[] => {
    const divided = baselineAt(rows, label) === undefined ? [] : compared;
    return [
      label,
      ...shown.map((system) => cellOf(rowAt(rows, label, system.name), divided.includes(system))),
      ...(hasOtherBuild ? [againstOtherBuild(rows, label)] : []),
      ...(compared.length === 0 ? [] : [divided.map((system) => ratioOf(label, system)).join('\n') || '–']),
    ];
  };
  const ratioTitles = [
    ...(hasOtherBuild ? ['Against the other build'] : []),
    ...(compared.length > 0 ? [`Against ${baseline}`] : []),
  ];
  return [['Case', ...shown.map(({ title }) => title), ...ratioTitles], ...[...new Set(rows.map(labelOf))].map(lineOf)];
}

/** What the servers spend on the `put` rows. Empty if that is unknown. */
export function costTable(all: readonly Row[]): string[][] {
  const rows = rowsOf(all, { cases: ['put'] }).filter(({ system }) => ['coterie', 'other', 'etcd-go'].includes(system));
  if (rows.length === 0) return [];
  const show = (n: number | undefined): string => (n === undefined ? '–' : whole(n));
  return [
    ['System', 'Clients', 'CPU µs per put', 'Puts per sync', 'Checkpoints', 'Longest stall, ms', 'Largest RSS, MiB'],
    ...systemsOf(rows).flatMap(({ name, title }) =>
      rows
        .filter(({ system }) => system === name)
        .map((row) => [
          title,
          ...[row.clients, row.cpuUsPerOp, row.opsPerSync, row.checkpoints, row.loopStallMs, row.rssMiB].map(show),
        ]),
    ),
  ];
}

type Outcome = Pick<Run, 'skipped' | 'failures'> & { readonly rows: readonly Row[] };

/** Errors by cause, what was not measured, and why rows are unresolved. */
export function notesOf({ rows, skipped = [], failures = [] }: Outcome): string[] {
  const errors = rows.flatMap((row) =>
    Object.entries(row.errorCodes ?? {}).map(([code, n]) => `${labelOf(row)}, ${row.system}: ${whole(n)} × ${code}`),
  );
  const summary = errors.length + failures.length === 0 ? 'No operation failed.' : 'No other operation failed.';
  return [
    ...skipped,
    ...failures.map((failure) => `Run without a result: ${failure}`),
    ...rows.flatMap((row) => (row.note === undefined ? [] : [`${labelOf(row)}, ${row.system}: ${row.note}`])),
    ...(rows.some(({ unresolved }) => unresolved) ? [marginLegend] : []),
    ...errors,
    summary,
  ];
}

/** All tables for a terminal. */
export function textTables(outcome: Outcome): string {
  const splitLines = (cells: readonly string[]): string[][] => {
    const parts = cells.map((cell) => cell.split('\n'));
    const length = Math.max(...parts.map((lines) => lines.length));
    return Array.from({ length }, (_, i) => parts.map((lines) => lines[i] ?? ''));
  };
  const tables = sections.flatMap((section) => {
    const [header, ...lines] = sectionTable(outcome.rows, section);
    return header === undefined ? [] : [table([header.with(0, section.title), ...lines.flatMap(splitLines)])];
  });
  return ['', ...tables, legend, notesOf(outcome).join('\n')].join('\n\n').slice(1);
}
