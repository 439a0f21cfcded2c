import fs from 'node:fs';
import path from 'node:path';
import { format, resolveConfig } from 'prettier';
import { appSummary, whyUnpublishable } from '../app/app-report.js';
import { cells, networkCells, supports, type ClusterCell } from '../cluster/cases.js';
import { describeDelays } from '../delays/delays.js';
import type { Row } from '../row.js';
import { sectionChart } from './charts.js';
import { htmlReport } from './html.js';
import { describeRun, type Run } from './run.js';
import {
  baselineRatioOf,
  labelOf,
  marginLegend,
  networkSection,
  notesOf,
  ratioAt,
  rowAt,
  sections,
  sectionTable,
  systemsOf,
  whole,
} from './tables.js';

const storedOf = (suite: string): string => `benchmarks/results/${suite}.json`;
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
  const run = readRun(root, 'cluster', [...compared, ...alsoRequired], cells);
  const network = readRun(root, 'network', ['coterie', 'coterie-worker', 'etcd-go'], networkCells);
  const rows = run.rows as readonly Row[];
  const files = new Map([['benchmarks/results/cluster.html', htmlReport(run)]]);
  const blocks: Record<string, string> = {
    run: `${describeRun(run)}${methodOf(run)} ${marginLegend}`,
    network: networkBlock(network),
    ...appBlocks(root),
  };
  for (const section of sections.filter((each) => each !== networkSection)) {
    const chart = charts[section.id];
    if (chart !== undefined) files.set(`docs/${chart.file}`, `${sectionChart(rows, section)}\n`);
    if (!shownSections.includes(section.id)) continue;
    const image = chart === undefined ? '' : `![${chart.alt}](../${chart.file})\n\n`;
    const lines = sectionTable(rows, section);
    blocks[section.id] = lines.length === 0 ? 'This run has no such rows.' : image + markdownTable(lines);
  }
  const pages = { 'docs/operations/performance.md': blocks, 'README.md': { speed: readmeBlock(run) } };
  for (const [page, content] of Object.entries(pages)) {
    const filepath = path.join(root, page);
    const text = withBlocks(page, fs.readFileSync(filepath, 'utf8'), content);
    files.set(page, await format(text, { ...(await resolveConfig(filepath)), filepath }));
  }
  for (const [file, text] of files) {
    fs.mkdirSync(path.dirname(path.join(root, file)), { recursive: true });
    fs.writeFileSync(path.join(root, file), text);
  }
  return [...files.keys()];
}

function readRun(root: string, suite: string, systems: readonly string[], expected: readonly ClusterCell[]): Run {
  const file = storedOf(suite);
  const command = `npm run bench -- ${suite} --json ${file}`;
  if (!fs.existsSync(path.join(root, file))) throw new Error(`${file} does not exist. Create it with: ${command}`);
  const run = JSON.parse(fs.readFileSync(path.join(root, file), 'utf8')) as Run;
  if (run.quick) throw new Error(`${file} is a quick run. Replace it with: ${command}`);
  if (run.against !== undefined) throw new Error(`${file} includes another build. Replace it with: ${command}`);
  const required = expected.filter((cell) => run.method !== undefined || cell.cold === undefined);
  for (const system of systems) {
    const missing = required.find((cell) => supports(system, cell) && !rowAt(run.rows as Row[], labelOf(cell), system));
    if (missing !== undefined) {
      throw new Error(`${file} lacks "${labelOf(missing)}" of ${system}. Replace it with: ${command}`);
    }
  }
  return run;
}

/** The performance page's block `app`, if a run of that suite is stored. */
function appBlocks(root: string): Record<string, string> {
  const file = storedOf('app');
  if (!fs.existsSync(path.join(root, file))) return {};
  const run = JSON.parse(fs.readFileSync(path.join(root, file), 'utf8')) as Run;
  const why = whyUnpublishable(run);
  if (why !== undefined) throw new Error(`${file} ${why}. Replace it with: npm run bench -- app --json ${file}`);
  const { before, lines, after } = appSummary(run);
  return { app: [before, markdownTable(lines), after].join('\n\n') };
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
  const { machine, etcd } = run;
  const shown = (run.rows as Row[]).filter(({ system }) => compared.includes(system));
  const rows = readmeLabels.flatMap((label) => shown.filter((row) => labelOf(row) === label));
  const notes = [
    ...(rows.some((row) => row.case.startsWith('cold-'))
      ? ['The cold row is the first 1,000 calls of new processes, on 1,000 keys.']
      : []),
    ...rows.filter(({ note }) => note !== undefined).map(shortfallOf),
  ];
  return [
    `Operations per second, and as a multiple of etcd ${etcd}. Three members and the clients share ${machine.cores} cores. Values have 256 bytes, and the store has 100,000 keys unless a row says otherwise. Clients call the leader. ${conditionsOf(run)}${methodOf(run)}`,
    readmeTable(rows),
    notes.join(' '),
  ].join('\n\n');
}

const shortfallOf = (row: Row): string => `"${labelOf(row)}" (${systemsOf([row])[0]!.title}): ${row.note}.`;

function conditionsOf({ delays, disk }: Run): string {
  if (delays !== undefined) return describeDelays(delays);
  const sync = disk === undefined ? '' : `, and a sync takes ${disk.p50Ms.toFixed(2)} ms`;
  return `Members communicate over loopback${sync}.`;
}

function readmeTable(rows: readonly Row[]): string {
  const shown = systemsOf(rows);
  const cellOf = (label: string, system: string): string => {
    const row = rowAt(rows, label, system)!;
    const mark = baselineRatioOf(row)?.unresolved ? ' unresolved' : '';
    return whole(row.opsPerSec) + (system === 'etcd-go' ? '' : ` (${ratioAt(rows, label, system)}${mark})`);
  };
  return markdownTable([
    ['Case', ...shown.map(({ title }) => title)],
    ...[...new Set(rows.map(labelOf))].map((label) => [label, ...shown.map(({ name }) => cellOf(label, name))]),
  ]);
}

function markdownTable([header = [], ...lines]: readonly (readonly string[])[]): string {
  const rule = header.map((_, i) => (i === 0 ? '---' : '--:'));
  return [header, rule, ...lines].map((cells) => `| ${cells.join(' | ').replaceAll('\n', '<br>')} |`).join('\n');
}

/** Replaces the text between `<!-- bench:NAME -->` and the next `<!-- /bench -->`. */
function withBlocks(page: string, text: string, blocks: Readonly<Record<string, string>>): string {
  return Object.entries(blocks).reduce((result, [name, content]) => {
    const marker = `<!-- bench:${name} -->`;
    const start = result.indexOf(marker) + marker.length;
    const end = result.indexOf('<!-- /bench -->', start);
    if (!result.includes(marker) || end < 0 || result.slice(start, end).includes('<!-- bench:')) {
      throw new Error(`${page} lacks the block ${marker} … <!-- /bench -->`);
    }
    return `${result.slice(0, start)}\n\n${content}\n\n${result.slice(end)}`;
  }, text);
}
