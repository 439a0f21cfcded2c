import fs from 'node:fs';
import path from 'node:path';
import { format, resolveConfig } from 'prettier';
import { appBlocks, whyAppIsUnpublishable } from '../app/app-blocks.js';
import { channelBlocks, whyChannelsAreUnpublishable } from '../channels/channels-blocks.js';
import { cells, networkCells, supports, type ClusterCell } from '../cluster/cases.js';
import { describeDelays } from '../delays/delays.js';
import { isRough } from '../method/plan.js';
import type { Row } from '../row.js';
import { sectionChart } from './charts.js';
import { htmlReport } from './html.js';
import { markdownTable, withBlocks, type PageBlocks } from './markdown.js';
import { describeRun, type Run } from './run.js';
import {
  baselineRatioOf,
  labelOf,
  marginLegend,
  networkSection,
  notesOf,
  ratioAt,
  rowAt,
  rowsOf,
  sections,
  sectionTable,
  systemsOf,
  whole,
} from './tables.js';

const storedOf = (suite: string): string => `benchmarks/results/${suite}.json`;
const pages = [
  ['docs/operations/performance.md', 'performance'],
  ['README.md', 'readme'],
] as const;
const compared = ['coterie', 'coterie-remote', 'etcd-go'];
const alsoRequired = ['coterie-budget', 'coterie-host', 'coterie-worker', 'redis'];
/** The sections that the performance page shows. The HTML report has all of them. */
const shownSections = ['puts', 'cold', 'reads', 'large', 'host'];
/** The README's rows, which include two in which Coterie is slower. */
const readmeLabels = [
  'Put, 64 clients',
  'Linearizable get, 64 clients',
  'Random range of 100, 1,000,000 keys, 64 clients',
  'Cold put, 1 client',
];
/** The cases of these rows, and those whose writes and reads prepare the large store for its ranges. */
const readmeCases = ['cold-put', 'put', 'get', 'put-large', 'get-large', 'range-large'];
/** By section: the path below `docs`, and the alternative text. */
const charts: Readonly<Record<string, { readonly file: string; readonly alt: string }>> = {
  puts: { file: 'charts/put-throughput.svg', alt: 'Puts per second of Coterie and etcd, by number of clients' },
  open: { file: 'charts/put-latency.svg', alt: 'p99 put latency of Coterie and etcd against throughput' },
};

/**
 * Writes the HTML report, the charts, and the marked blocks of the README and the performance page from stored runs.
 *
 * @returns the paths written, relative to `root`
 * @throws Error before anything is written, if a run is incomplete or a page lacks a block
 */
export async function publish(root: string): Promise<string[]> {
  const run = readRun(root, 'cluster', requiring([...compared, ...alsoRequired], cells));
  const network = readRun(root, 'network', requiring(['coterie', 'coterie-worker', 'etcd-go'], networkCells));
  const rows = run.rows as readonly Row[];
  const files = new Map([['benchmarks/results/cluster.html', htmlReport(run)]]);
  const blocks: Record<string, string> = {
    run: `${describeRun(run)}${methodOf(run)} ${marginLegend}`,
    network: networkBlock(network),
  };
  for (const section of sections.filter((each) => each !== networkSection)) {
    const chart = charts[section.id];
    if (chart !== undefined) files.set(`docs/${chart.file}`, `${sectionChart(rows, section)}\n`);
    if (!shownSections.includes(section.id)) continue;
    const image = chart === undefined ? '' : `![${chart.alt}](../${chart.file})\n\n`;
    const own = rowsOf(rows, section);
    blocks[section.id] = own.length === 0 ? 'This run has no such rows.' : image + rateTable(own);
  }
  const all = [
    { performance: blocks, readme: { speed: readmeBlock(readmeRun(root, run)) } },
    ...blocksBesideRedis(root),
  ];
  for (const [page, key] of pages) {
    const filepath = path.join(root, page);
    const text = all.reduce((sofar, each) => withBlocks(page, sofar, each[key]), fs.readFileSync(filepath, 'utf8'));
    files.set(page, await format(text, { ...(await resolveConfig(filepath)), filepath }));
  }
  for (const [file, text] of files) {
    fs.mkdirSync(path.dirname(path.join(root, file)), { recursive: true });
    fs.writeFileSync(path.join(root, file), text);
  }
  return [...files.keys()];
}

const isStored = (root: string, name: string): boolean => fs.existsSync(path.join(root, storedOf(name)));

/**
 * @param whyUnpublishable returns what the run lacks, if anything
 * @param args those of `npm run bench` that measure the run
 */
function readRun(root: string, name: string, whyUnpublishable: (run: Run) => string | undefined, args = name): Run {
  const file = storedOf(name);
  const command = `npm run bench -- ${args} --json ${file}`;
  if (!isStored(root, name)) throw new Error(`${file} does not exist. Create it with: ${command}`);
  const run = JSON.parse(fs.readFileSync(path.join(root, file), 'utf8')) as Run;
  if (run.quick || isRough(run)) throw new Error(`${file} is a quick run. Replace it with: ${command}`);
  const why = run.against === undefined ? whyUnpublishable(run) : 'includes another build';
  if (why !== undefined) throw new Error(`${file} ${why}. Replace it with: ${command}`);
  return run;
}

/** The check of a run that must have these cells. */
const requiring =
  (systems: readonly string[], expected: readonly ClusterCell[]) =>
  (run: Run): string | undefined => {
    const required = expected.filter((cell) => run.method !== undefined || cell.cold === undefined);
    const rows = run.rows as readonly Row[];
    for (const system of systems) {
      const missing = required.find((cell) => supports(system, cell) && !rowAt(rows, labelOf(cell), system));
      if (missing !== undefined) return `lacks "${labelOf(missing)}" of ${system}`;
    }
    return undefined;
  };

/** The whole suite takes hours, so the README's table may come from a later run of only its cases. */
function readmeRun(root: string, full: Run): Run {
  if (!isStored(root, 'readme')) return full;
  const expected = cells.filter((cell) => readmeLabels.includes(labelOf(cell)));
  const args = `cluster --cases ${readmeCases.join()} --systems ${compared.join()}`;
  const run = readRun(root, 'readme', requiring(compared, expected), args);
  return run.at > full.at ? run : full;
}

/** The blocks of a suite without a stored run stay as they are. */
function blocksBesideRedis(root: string): PageBlocks[] {
  const blocks: PageBlocks[] = [];
  if (isStored(root, 'app')) blocks.push(appBlocks(readRun(root, 'app', whyAppIsUnpublishable)));
  if (isStored(root, 'channels')) {
    blocks.push(channelBlocks(readRun(root, 'channels', whyChannelsAreUnpublishable, 'channels --repeat 3')));
  }
  return blocks;
}

/** The pages link to the current method, so a stored run from before it must say so. */
const methodOf = ({ method }: Run): string =>
  method === undefined ? ' These figures predate the current method, and partly measure cold code.' : '';

function networkBlock(run: Run): string {
  const rows = run.rows as readonly Row[];
  return [
    `${describeRun(run)}${methodOf(run)}\n[network.json](../../${storedOf('network')}) has the data.`,
    markdownTable(sectionTable(rows, networkSection)),
    // The page has the legend further up.
    notesOf({ ...run, rows })
      .filter((note) => note !== marginLegend)
      .join('\n\n'),
  ].join('\n\n');
}

function readmeBlock(run: Run): string {
  const { at, commit, machine, etcd } = run;
  const shown = (run.rows as Row[]).filter(({ system }) => compared.includes(system));
  const rows = readmeLabels.flatMap((label) => shown.filter((row) => labelOf(row) === label));
  const notes = [
    ...(rows.some((row) => row.case.startsWith('cold-'))
      ? ['The cold row is the first 1,000 calls of new processes, on 1,000 keys.']
      : []),
    `Measured on ${at.slice(0, 10)}${commit === undefined ? '' : ` at commit ${commit}`}: ${machine.cpu}.`,
    ...rows.filter(({ note }) => note !== undefined).map(shortfallOf),
  ];
  return [
    `Operations per second, and as a multiple of etcd ${etcd}. Three members and the clients share ${machine.cores} cores. Values have 256 bytes, and the store has 100,000 keys unless a row says otherwise. Clients call the leader. ${conditionsOf(run)}${methodOf(run)}`,
    rateTable(rows),
    notes.join(' '),
  ].join('\n\n');
}

const shortfallOf = (row: Row): string => `"${labelOf(row)}" (${systemsOf([row])[0]!.title}): ${row.note}.`;

function conditionsOf({ delays, disk }: Run): string {
  if (delays !== undefined) return describeDelays(delays);
  const sync = disk === undefined ? '' : `, and a sync takes ${disk.p50Ms.toFixed(2)} ms`;
  return `Members communicate over loopback${sync}.`;
}

/** Each cell has the rate, and its ratio to etcd or Redis. The HTML report adds latencies and margins. */
function rateTable(rows: readonly Row[]): string {
  const shown = systemsOf(rows).filter(({ name }) => name !== 'floor');
  const cellOf = (label: string, system: string): string => {
    const row = rowAt(rows, label, system);
    if (row === undefined) return '–';
    const ratio = system.startsWith('coterie') ? ratioAt(rows, label, system) : '–';
    const marks = [
      ...(ratio === '–' ? [] : [ratio]),
      ...((baselineRatioOf(row) ?? row).unresolved ? ['unresolved'] : []),
      ...(row.errors === 0 ? [] : [`errors: ${whole(row.errors)}`]),
    ];
    return whole(row.opsPerSec) + (marks.length === 0 ? '' : ` (${marks.join(' ')})`);
  };
  return markdownTable([
    ['Case', ...shown.map(({ title }) => title)],
    ...[...new Set(rows.map(labelOf))].map((label) => [label, ...shown.map(({ name }) => cellOf(label, name))]),
  ]);
}
