// The shop's tables in the README and on the performance page.
import { markdownTable, ratioText, type PageBlocks } from '../report/markdown.js';
import { describeRun, type Run } from '../report/run.js';
import { whole } from '../report/tables.js';
import { failuresOf } from './app-report.js';
import type { AppRow } from './app-row.js';
import { layouts, setups, traffic, type Layout, type Setup } from './setups.js';

/** Coterie and the Redis setups with like options, in one layout. */
interface Comparison {
  readonly title: string;
  readonly coterie: AppRow;
  /** In the order of `kinds`. */
  readonly redis: readonly AppRow[];
}

const kinds = setups
  .filter(({ store, recommended }) => store === 'redis' && !recommended)
  .map(({ synced }) => (synced ? 'Synced Redis' : 'Unsynced Redis'));

const rowAt = ({ rows }: Run, layout: Layout, setup: Setup): AppRow | undefined =>
  (rows as readonly AppRow[]).find((row) => row.case === layout.name && row.system === setup.name);

/** @returns why the pages cannot show this run, or undefined if they can */
export function whyAppIsUnpublishable(run: Run): string | undefined {
  for (const layout of layouts) {
    const missing = setups.find((setup) => rowAt(run, layout, setup) === undefined);
    if (missing !== undefined) return `lacks "${layout.name}" of ${missing.name}`;
  }
  return failuresOf(run.rows as readonly AppRow[]).length === 0 ? undefined : 'has failures';
}

/** The README has the rates. The performance page adds the latencies. */
export function appBlocks(run: Run): PageBlocks {
  const comparisons = layouts.flatMap((layout) => [comparisonOf(run, layout, false), comparisonOf(run, layout, true)]);
  const rates = markdownTable([
    ['Requests per second', 'Coterie', ...kinds.flatMap((kind) => [kind, 'Ratio'])],
    ...comparisons.map(({ title, coterie, redis }) => [
      title,
      whole(coterie.opsPerSec),
      ...redis.flatMap(({ system, opsPerSec }) => [
        whole(opsPerSec),
        ratioText(coterie.ratios!.find(({ against }) => against === system)!),
      ]),
    ]),
  ]);
  const latencies = markdownTable([
    [`Median / p99 in ms, at ${traffic.scheduledPerSec} requests/s`, 'Coterie', ...kinds],
    ...comparisons.map(({ title, coterie, redis }) => [title, ...[coterie, ...redis].map(latencyOf)]),
  ]);
  const version = run.redis === undefined ? '' : ` Redis has version ${run.redis}.`;
  const durability = [
    'Synced Redis has `appendfsync always`: like Coterie, it syncs each write to disk.',
    'Unsynced Redis has the default settings, so a crash can lose acknowledged writes.',
    'Beside three members, Redis has two replicas, but does not wait for them.',
  ].join(' ');
  return {
    readme: { app: [`All processes share ${run.machine.cores} cores.${version} ${durability}`, rates].join('\n\n') },
    performance: { app: [describeRun(run), rates, latencies, durability].join('\n\n') },
  };
}

function comparisonOf(run: Run, layout: Layout, recommended: boolean): Comparison {
  const rowsOf = (store: Setup['store']): AppRow[] =>
    setups
      .filter((setup) => setup.store === store && setup.recommended === recommended)
      .map((setup) => rowAt(run, layout, setup)!);
  return {
    title: layout.title + (recommended ? ', tuned' : ''),
    coterie: rowsOf('coterie')[0]!,
    redis: rowsOf('redis'),
  };
}

const latencyOf = ({ scheduled }: AppRow): string => `${scheduled.p50Ms.toFixed(1)} / ${scheduled.p99Ms.toFixed(1)}`;
