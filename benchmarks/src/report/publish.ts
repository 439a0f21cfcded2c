import fs from 'node:fs';
import path from 'node:path';
import { format, resolveConfig } from 'prettier';
import { cells, supports } from '../cluster/cases.js';
import type { Row } from '../row.js';
import { sectionChart } from './charts.js';
import { htmlReport } from './html.js';
import { describeRun, type Run } from './run.js';
import {
  costTable,
  labelOf,
  notesOf,
  ratioAt,
  rowAt,
  rowsOf,
  sections,
  sectionTable,
  systemsOf,
  whole,
} from './tables.js';

const stored = 'benchmarks/results/cluster.json';
const command = `npm run bench -- cluster --json ${stored}`;
const compared = ['coterie', 'coterie-remote', 'etcd-go'];
/** By section: the path below `docs`, and the alternative text. */
const charts: Readonly<Record<string, { readonly file: string; readonly alt: string }>> = {
  puts: { file: 'charts/put-throughput.svg', alt: 'Puts per second of Coterie and etcd, by number of clients' },
  open: { file: 'charts/put-latency.svg', alt: 'p99 put latency of Coterie and etcd against throughput' },
};

/**
 * Writes the HTML report, the charts, and the marked blocks of the README and the performance page from the stored run.
 *
 * @returns the paths written, relative to `root`
 * @throws Error before anything is written, if the run is incomplete or a page lacks a block
 */
export async function publish(root: string): Promise<string[]> {
  const run = readRun(path.join(root, stored));
  const rows = run.rows as readonly Row[];
  const files = new Map([['benchmarks/results/cluster.html', htmlReport(run)]]);
  const blocks: Record<string, string> = {
    run: `${describeRun(run)}\n[cluster.json](../${stored}) has the data, and [cluster.html](../benchmarks/results/cluster.html) charts every table.`,
    costs: markdownTable(costTable(rows)),
    errors: notesOf({ ...run, rows })
      .map((note) => `- ${note}`)
      .join('\n'),
  };
  for (const section of sections) {
    const chart = charts[section.id];
    if (chart !== undefined) files.set(`docs/${chart.file}`, `${sectionChart(rows, section)}\n`);
    const image = chart === undefined ? '' : `![${chart.alt}](${chart.file})\n\n`;
    blocks[section.id] = image + markdownTable(sectionTable(rows, section));
  }
  const pages = { 'docs/performance.md': blocks, 'README.md': { speed: readmeBlock(run, rows) } };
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

function readRun(file: string): Run {
  if (!fs.existsSync(file)) throw new Error(`${stored} does not exist. Create it with: ${command}`);
  const run = JSON.parse(fs.readFileSync(file, 'utf8')) as Run;
  if (run.quick) throw new Error(`${stored} is a quick run. Replace it with: ${command}`);
  for (const system of [...compared, 'coterie-host', 'coterie-worker', 'redis']) {
    const missing = cells.find((cell) => supports(system, cell) && !rowAt(run.rows as Row[], labelOf(cell), system));
    if (missing !== undefined) {
      throw new Error(`${stored} lacks "${labelOf(missing)}" of ${system}. Replace it with: ${command}`);
    }
  }
  return run;
}

function readmeBlock({ machine, etcd }: Run, all: readonly Row[]): string {
  const cases = ['put', 'put-large', 'get', 'get-large'];
  const rows = rowsOf(all, { cases }).filter(({ system }) => compared.includes(system));
  const shown = systemsOf(rows);
  const cellOf = (label: string, system: string): string =>
    whole(rowAt(rows, label, system)!.opsPerSec) + (system === 'etcd-go' ? '' : ` (${ratioAt(rows, label, system)})`);
  return [
    `Operations per second, and as a multiple of etcd ${etcd}. Three members and the clients share ${machine.cores} cores. Values have 256 bytes, and the store has 100,000 keys unless the row says otherwise.`,
    markdownTable([
      ['Case', ...shown.map(({ title }) => title)],
      ...[...new Set(rows.map(labelOf))].map((label) => [label, ...shown.map(({ name }) => cellOf(label, name))]),
    ]),
    ...Object.values(charts).map(({ file, alt }) => `![${alt}](docs/${file})`),
  ].join('\n\n');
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
