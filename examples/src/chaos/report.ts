import type { MessageCounts } from './checks/messages.js';
import { fencedBy } from './clients/holders.js';
import type { Fault } from './faults.js';
import type { Operation } from './operation.js';
import { longestPauses } from './pauses.js';
import { remoteFrom } from './processes.js';
import type { Span } from './reach.js';
import type { Record } from './record.js';
import type { Run } from './run-chaos.js';

const count = (n: number): string => n.toLocaleString('en-US');
const counts = (entries: Iterable<readonly [string, number]>): string =>
  [...entries].map(([name, n]) => `${count(n)} ${name}`).join(', ') || 'none';
const sum = (numbers: ReadonlyMap<string, number>): number => [...numbers.values()].reduce((all, n) => all + n, 0);

const isRemote = ({ client }: Operation): boolean => client >= remoteFrom;

/** The figures, a line each; then one for each kind of fault. */
export function describe(run: Run): string {
  const { history, changes, records, keys, slowestMs, messages } = run;
  const { operations, refusals, unknown } = history;
  const kinds = new Map<string, number>();
  for (const { op } of operations) kinds.set(op, (kinds.get(op) ?? 0) + 1);
  const of = (wanted: Record['t']): number => records.filter(({ t }) => t === wanted).length;
  const grants = new Map<string, number>();
  for (const record of records) if (record.t === 'grant') grants.set(record.name, (grants.get(record.name) ?? 0) + 1);
  const fenced = operations.filter(({ op, key, output }) => op === 'put' && output && fencedBy(key)).length;
  const figuresOf = (labels: { readonly [Name in keyof MessageCounts]?: string }): string =>
    counts(Object.entries(labels).map(([name, label]) => [label, messages[name as keyof MessageCounts]]));
  const rows: [string, string][] = [
    ['operations', `${counts(kinds)}, on ${count(keys)} keys`],
    ['without a replica', `${count(operations.filter(isRemote).length)} of them`],
    ['unknown outcomes', `${count(sum(unknown))}: ${counts(unknown)}`],
    ['refused', `${count(sum(refusals))}: ${counts(refusals)}`],
    ['slowest answer', `${count(Math.round(slowestMs))} ms`],
    ['grants', counts(grants)],
    ['fenced writes', `${count(fenced)} done, ${count(refusals.get('ERR_LOCK_LOST') ?? 0)} refused as too late`],
    ['held === true', `read ${count(of('held'))} times`],
    ['leases', count(of('lease'))],
    ['changes watched', `${count(changes.size)} by each process`],
    ['messages published', figuresOf({ accepted: 'accepted', refused: 'refused', unknown: 'unknown' })],
    ['messages delivered', figuresOf({ delivered: 'to other processes', ordered: 'checked for order' })],
    ['remote deliveries', figuresOf({ fromRemote: 'from clients', toRemote: 'to clients' })],
    ['messages missed', figuresOf({ gaps: 'gaps', missed: 'within them', undecided: 'as a subscriber ended' })],
  ];
  const figures = rows.map(([name, text]) => `  ${name.padEnd(22)}${text}`);
  return [...figures, '', ...faultRows(run)].join('\n');
}

/** Each with the longest time without a successful write, in ms. */
function faultRows({ done, outages, history }: Run): string[] {
  const { operations } = history;
  const times = new Map<Fault, number>();
  for (const { fault } of done) times.set(fault, (times.get(fault) ?? 0) + 1);
  const connected = longestPauses(operations, outages, done);
  const columns = [
    connected,
    longestPauses(
      operations.filter((operation) => !isRemote(operation)),
      outages,
      done,
    ),
    longestPauses(operations.filter(isRemote), outages, done),
    longestPauses(operations, [], done),
  ];
  const row = (fault: string, ...cells: readonly string[]): string =>
    `  ${fault.padEnd(22)}${cells.map((cell) => cell.padStart(9)).join('')}`;
  return [
    '  longest time without a write, in ms: while a majority of the members was up and connected, of all clients, of',
    "  the members' own and of those without a replica; and in all, with a majority or without",
    row('fault', 'times', 'anybody', 'members', 'clients', 'in all', 'at'),
    ...[...times].map(([fault, n]) => {
      const cells = columns.map((pauses) => msOf(pauses.get(fault)));
      return row(fault, count(n), ...cells, `${((connected.get(fault)?.from ?? 0) / 1e9).toFixed(1)} s`);
    }),
  ];
}

const msOf = (span: Span | undefined): string =>
  span === undefined ? '-' : count(Math.round((span.to - span.from) / 1e6));
