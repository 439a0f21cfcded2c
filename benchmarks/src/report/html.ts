import type { Row } from '../row.js';
import { barChart, sectionChart } from './charts.js';
import { describeRun, type Run } from './run.js';
import { costTable, legend, notesOf, sections, sectionTable } from './tables.js';

const style = `
body { font: 15px/1.5 sans-serif; color: #222; background: #fff; max-width: 1040px; margin: 2em auto; padding: 0 1em }
h2 { margin-top: 2em } svg { max-width: 100%; height: auto } pre, .table { overflow-x: auto }
table { border-collapse: collapse; font-size: 14px; font-variant-numeric: tabular-nums }
th, td { padding: .35em .7em; border-bottom: 1px solid #ddd; text-align: right; vertical-align: top; white-space: pre }
th, td:first-child { white-space: normal } th:first-child, td:first-child { text-align: left }`;

const caveats = [
  "In-process clients run in the leader's process and skip a network hop. Compare connect() or the gateway with etcd.",
  'Servers and clients share the cores of one machine, and the network is loopback.',
  'Coterie replicates each lease keep-alive. etcd renews a lease only in the memory of its leader.',
  'The floor only sends, writes and syncs the bytes of each put. It is the limit of the machine, not a store.',
];

const escape = (text: string): string => text.replace(/[&<>"]/g, (char) => `&#${char.charCodeAt(0)};`);
export const tag = (name: string, text: string): string => `<${name}>${escape(text)}</${name}>`;
const list = (items: readonly string[]): string => `<ul>${items.map((item) => tag('li', item)).join('')}</ul>`;

function htmlTable(lines: readonly (readonly string[])[]): string {
  const rows = lines.map((cells, i) => `<tr>${cells.map((cell) => tag(i === 0 ? 'th' : 'td', cell)).join('')}</tr>`);
  return `<div class="table"><table>${rows.join('\n')}</table></div>`;
}

function clusterBody(run: Run): string[] {
  const rows = run.rows as readonly Row[];
  const costs = costTable(rows);
  const local = rows.every(({ system }) => system !== 'urls');
  return [
    tag('p', local ? legend : `The machine above ran the clients. ${legend}`),
    ...sections.flatMap((section) => {
      const lines = sectionTable(rows, section);
      return lines.length === 0 ? [] : [tag('h2', section.title), sectionChart(rows, section), htmlTable(lines)];
    }),
    ...(costs.length === 0 ? [] : [tag('h2', 'Cost of a put'), htmlTable(costs)]),
    ...[tag('h2', 'Errors'), list(notesOf({ ...run, rows }))],
    ...(local ? [tag('h2', 'What is not comparable'), list(caveats)] : []),
  ];
}

/** Other suites have tables of their own, so the report charts the rates and repeats their output. */
function otherBody(run: Run, output: readonly string[]): string[] {
  const rated = run.rows.filter(({ opsPerSec }) => opsPerSec > 0);
  const charts = [...new Set(rated.map((row) => row.case))].map((name) => {
    const rows = rated.filter((row) => row.case === name);
    const labels = rows.map((row) => ('clients' in row ? `${row.system}, ${row.clients} clients` : row.system));
    const values = rows.map(({ opsPerSec }) => opsPerSec);
    return barChart(name, 'operations per second', labels, [{ title: '', values }]);
  });
  return [...charts, tag('pre', output.join('\n'))];
}

/** @param output what the suite printed */
export function htmlReport(run: Run, output: readonly string[] = []): string {
  const body = run.suite === 'cluster' || run.suite === 'overview' ? clusterBody(run) : otherBody(run, output);
  return htmlPage(`Coterie benchmark: ${run.suite}`, [tag('p', describeRun(run)), ...body]);
}

/** One page without scripts or external resources. */
export function htmlPage(title: string, body: readonly string[]): string {
  return [
    '<!doctype html>',
    '<html lang="en"><meta charset="utf-8"><meta name="viewport" content="width=device-width, initial-scale=1">',
    tag('title', title),
    `<style>${style}</style>`,
    tag('h1', title),
    ...body,
    '</html>\n',
  ].join('\n');
}
