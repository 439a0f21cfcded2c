// The tables of channels in the README and on the performance page.
import { markdownTable, ratioText, type PageBlocks } from '../report/markdown.js';
import { describeRun, type Run } from '../report/run.js';
import { whole } from '../report/tables.js';
import type { ChannelRow } from './channels-report.js';

/** One table of the performance page, with the titles of its systems and cases. */
interface Layout {
  readonly title: string;
  readonly systems: Readonly<Record<string, string>>;
  readonly cases: Readonly<Record<string, string>>;
}

const layouts: readonly Layout[] = [
  {
    title: 'Messages per second',
    systems: {
      redis: 'Redis',
      coterie: '`openPeer`',
      'coterie-tls': '`openPeer` with TLS',
      'coterie-host': 'Hosts of shared peers',
      'coterie-worker': 'Workers of one host',
      'coterie-thread': '`thread: true`',
      'coterie-remote': '`connect()`',
    },
    cases: {
      'round-trip-1': 'Round trip, 1 caller',
      'round-trip-64': 'Round trips, 64 in flight',
      'one-way': 'One way',
      'fan-out': 'Fan-out to two',
      large: '1 MiB',
    },
  },
  {
    title: 'Socket.IO broadcasts per second',
    systems: { redis: 'Redis', 'channel-adapter': '`createChannelAdapter`', 'log-adapter': '`createAdapter`' },
    cases: { 'broadcast-1': '1 in flight', 'broadcast-64': '64 in flight' },
  },
];
const readmeCases = { 'one-way': '256 bytes', large: '1 MiB' };

const rowAt = ({ rows }: Run, name: string, system: string): ChannelRow | undefined =>
  (rows as readonly ChannelRow[]).find((row) => row.case === name && row.system === system);

/** @returns why the pages cannot show this run, or undefined if they can. A missed requirement is no reason. */
export function whyChannelsAreUnpublishable(run: Run): string | undefined {
  for (const { systems, cases } of layouts) {
    for (const name of Object.keys(cases)) {
      const missing = Object.keys(systems).find((system) => rowAt(run, name, system) === undefined);
      if (missing !== undefined) return `lacks "${name}" of ${missing}`;
    }
  }
  return undefined;
}

/** The README has two cases between members. The performance page has all cases and systems. */
export function channelBlocks(run: Run): PageBlocks {
  const cellOf = (name: string, system: string): string => {
    const { opsPerSec, ratios: [ratio] = [] } = rowAt(run, name, system)!;
    return whole(opsPerSec) + (ratio === undefined ? '' : ` (${ratioText(ratio)})`);
  };
  const tables = layouts.map(({ title, systems, cases }) =>
    markdownTable([
      [title, ...Object.values(cases)],
      ...Object.entries(systems).map(([system, label]) => [
        label,
        ...Object.keys(cases).map((name) => cellOf(name, system)),
      ]),
    ]),
  );
  const readme = markdownTable([
    ['Messages per second', 'Coterie', `Redis ${run.redis}`],
    ...Object.entries(readmeCases).map(([name, label]) => [label, cellOf(name, 'coterie'), cellOf(name, 'redis')]),
  ]);
  return { readme: { channels: readme }, performance: { channels: [describeRun(run), ...tables].join('\n\n') } };
}
