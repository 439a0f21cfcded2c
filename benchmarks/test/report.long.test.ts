import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import type { AppRow } from '../src/app/app-row.js';
import { appSuite } from '../src/app/app-suite.js';
import { channelsSuite } from '../src/channels/channels-suite.js';
import { cells as clusterCells, networkCells, supports } from '../src/cluster/cases.js';
import { describeMachine } from '../src/machine.js';
import { comparedWith } from '../src/method/stability.js';
import { htmlReport } from '../src/report/html.js';
import { publish } from '../src/report/publish.js';
import type { Run } from '../src/report/run.js';
import { labelOf, sections } from '../src/report/tables.js';
import type { Row } from '../src/row.js';

const cells = [...clusterCells, ...networkCells];
const rates = {
  coterie: 30_000,
  'coterie-budget': 35_000,
  'coterie-remote': 15_000,
  'etcd-go': 10_000,
  'coterie-host': 20_000,
  'coterie-worker': 10_000,
  redis: 40_000,
};
const rows = Object.entries(rates).flatMap(([system, opsPerSec]) =>
  cells
    .filter((cell) => supports(system, cell))
    .filter((cell) => cell.spread !== true || ['coterie', 'coterie-worker', 'etcd-go'].includes(system))
    .map(({ case: name, clients, members, keys, valueBytes, watchers, perSecond }): Row => ({
      case: name,
      clients,
      members,
      keys,
      valueBytes,
      system,
      opsPerSec,
      seconds: 1,
      p50Us: 1_500,
      p99Us: 20_000,
      p999Us: 0,
      maxUs: 0,
      errors: 0,
      ...(watchers === undefined ? {} : { watchers }),
      ...(perSecond === undefined ? {} : { offeredPerSec: perSecond }),
    })),
);
const run: Run = {
  suite: 'cluster',
  at: '2026-01-02',
  quick: false,
  machine: describeMachine(),
  etcd: '3.4',
  method: 'turns',
  rows,
};
const pages = ['README.md', 'docs/operations/performance.md'];

let root: string;
const read = (file: string): string => fs.readFileSync(path.join(root, file), 'utf8');
const store = (changes: Partial<Run>, suite = 'cluster'): void =>
  fs.writeFileSync(path.join(root, `benchmarks/results/${suite}.json`), JSON.stringify({ ...run, ...changes }));

beforeEach(() => {
  root = fs.mkdtempSync(path.join(os.tmpdir(), 'coterie-bench-test-'));
  fs.mkdirSync(path.join(root, 'benchmarks/results'), { recursive: true });
  store({ delays: { rttMs: 2, syncMs: 3 } }, 'network');
  for (const page of pages) fs.cpSync(new URL(`../../${page}`, import.meta.url), path.join(root, page));
});
afterEach(() => fs.rmSync(root, { recursive: true }));

describe('the benchmark report', () => {
  it('has a distinct label and one section for every cell', () => {
    expect(new Set(cells.map(labelOf)).size).toBe(cells.length);
    for (const cell of cells) expect(sections.filter(({ cases }) => cases.includes(cell.case))).toHaveLength(1);
  });

  it('is one page with a chart per section, and shows errors as text', () => {
    const failed = { ...rows[0]!, errors: 2, errorCodes: { '<script>': 2 } };
    const html = htmlReport({ ...run, rows: [failed, ...rows.slice(1)] });
    expect(html.match(/<svg /g)).toHaveLength(sections.length);
    expect(html).toContain('2 × &#60;script&#62;');
    expect(html).not.toMatch(/<script|<link| src=|NaN|undefined/);
  });

  it('fills the pages from the stored run, and gives the same pages the second time', async () => {
    store({});
    await publish(root);
    const first = pages.map(read);
    expect(read('README.md')).toMatch(/Put, 64 clients +\| +30,000 \(3\.0×\) \| +15,000 \(1\.5×\) \| +10,000 \|/);
    expect(read('docs/operations/performance.md')).toMatch(
      /each sync by 3 ms[^#]+Contended lock, 3 clients +\| +30,000/,
    );
    const report = read('benchmarks/results/cluster.html');
    for (const cell of cells) expect(report.split(`<td>${labelOf(cell)}</td>`)).toHaveLength(2);
    expect(read('docs/operations/performance.md')).toMatch(
      /30,000 \(0\.75×\) \| +20,000 \(0\.50×\) \| +10,000 \(0\.25×\) \| +40,000 \|/,
    );
    expect(read('docs/charts/put-throughput.svg')).toContain('>30,000<');
    expect(read('docs/charts/put-latency.svg')).toContain('p99');
    await publish(root);
    expect(pages.map(read)).toEqual(first);
  });

  it('marks an unresolved ratio in both pages, and has a cold and a large row in the README', async () => {
    const ratios = [{ against: 'etcd-go', value: 3, marginPercent: 24.2, unresolved: true }] as const;
    const marked = (row: Row): boolean => row.system === 'coterie' && labelOf(row) === 'Put, 64 clients';
    store({ rows: rows.map((row) => (marked(row) ? { ...row, ratios, unresolved: true } : row)) });
    await publish(root);
    expect(read('README.md')).toMatch(/Put, 64 clients +\| +30,000 \(3\.0× unresolved\) \| +15,000 \(1\.5×\)/);
    expect(read('README.md')).toMatch(/range of 100, 1,000,000 keys, 64 clients +\| +30,000/);
    expect(read('docs/operations/performance.md').match(/^\| (Put|.*[Rr]ange).*1,000,000 keys/gm)).toHaveLength(3);
    expect(read('README.md')).toMatch(/Cold put, 1 client +\| +30,000/);
    expect(read('docs/operations/performance.md')).toMatch(/30,000 \(3\.0× unresolved\) \| +15,000 \(1\.5×\)/);
    expect(read('docs/operations/performance.md').match(/without a ratio, is unresolved if/g)).toHaveLength(1);
    for (const page of pages) expect(read(page)).not.toContain('These figures predate');
  });

  it("takes the README's table from a run of only its cases, while that is the later one", async () => {
    const own = rows.filter((row) => ['cold-put', 'put', 'get', 'range-large'].includes(row.case));
    store({});
    store({ at: '2026-01-03', rows: own.map((row) => ({ ...row, opsPerSec: 7_777 })) }, 'readme');
    await publish(root);
    expect(pages.map((page) => read(page).includes('7,777'))).toEqual([true, false]);
    store({ at: '2026-01-04' });
    await publish(root);
    expect(read('README.md')).not.toContain('7,777');
    store({ at: '2026-01-05', rows: own.slice(1) }, 'readme');
    await expect(publish(root)).rejects.toThrow('readme.json lacks "Cold put, 1 client" of coterie');
  });

  it('says that a run predates the method, and requires cold rows only of later runs', async () => {
    const warm = rows.filter((row) => !row.case.startsWith('cold-'));
    store({ rows: warm });
    await expect(publish(root)).rejects.toThrow('lacks "Cold put, 1 client"');
    const { method: _, ...earlier } = { ...run, rows: warm };
    fs.writeFileSync(path.join(root, 'benchmarks/results/cluster.json'), JSON.stringify(earlier));
    await publish(root);
    for (const page of pages) expect(read(page)).toContain('These figures predate');
  });

  it('publishes nothing from a missing, quick or partial run, or if a page lacks a block', async () => {
    await expect(publish(root)).rejects.toThrow('does not exist');
    store({ quick: true });
    await expect(publish(root)).rejects.toThrow('quick run');
    store({ against: '0.9.0' });
    await expect(publish(root)).rejects.toThrow('another build');
    store({ rows: rows.filter(({ system }) => system !== 'etcd-go') });
    await expect(publish(root)).rejects.toThrow('of etcd-go');
    store({});
    fs.writeFileSync(path.join(root, 'README.md'), '# Coterie\n');
    await expect(publish(root)).rejects.toThrow('README.md lacks the block');
    expect(fs.readdirSync(path.join(root, 'docs'))).toEqual(['operations']);
  });
});

/** A page without the padding of its tables. */
const compact = (page: string): string => read(page).replace(/ +/g, ' ');

describe('the tables of the app suite', () => {
  const rateOf = (system: string): number => (/coterie/.test(system) ? 1_200 : /always/.test(system) ? 1_500 : 2_000);
  const rowsWith = (systems: readonly string[]): AppRow[] =>
    appSuite.cases.flatMap((layout) =>
      systems.map((system) => ({
        case: layout,
        system,
        opsPerSec: rateOf(system),
        usPerOp: 0,
        turns: 6,
        ratios: comparedWith(system, systems).map((against) => ({ against, value: rateOf(system) / rateOf(against) })),
        saturated: { requests: 1 },
        scheduled: { requests: 1, p50Ms: rateOf(system) / 1_000, p99Ms: 9 },
        errors: 0,
        errorCodes: {},
      })),
    );
  const appRows = rowsWith(appSuite.systems);
  const unsynced = rowsWith(appSuite.systems.filter((system) => !system.includes('always')));

  beforeEach(() => store({}));

  it('have synced Redis first, and name its version', async () => {
    store({ rows: appRows, redis: '8.1.2' }, 'app');
    await publish(root);
    for (const page of pages.map(compact)) {
      expect(page).toContain('8.1.2');
      expect(page).toContain('| Coterie | Synced Redis | Ratio | Unsynced Redis | Ratio |');
      for (const title of ['One host', 'One host, tuned', 'Three members', 'Three members, tuned']) {
        expect(page).toContain(`| ${title} | 1,200 | 1,500 | 0.80× | 2,000 | 0.60× |`);
      }
    }
    expect(compact('docs/operations/performance.md')).toContain('| One host | 1.2 / 9.0 | 1.5 / 9.0 | 2.0 / 9.0 |');
  });

  it.each([
    [{ quick: true }, 'is a quick run'],
    [{ seconds: 0.5 }, 'is a quick run'],
    [{ rows: unsynced }, 'lacks "one-host" of redis-always'],
    [{ rows: appRows.map((row) => ({ ...row, errorCodes: { 'job never ran': 1 } })) }, 'has failures'],
  ])('are refused for an unusable run (%#)', async (changes, why) => {
    store({ rows: appRows, redis: '8.1.2', ...changes }, 'app');
    await expect(publish(root)).rejects.toThrow(`app.json ${why}`);
  });
});

describe('the tables of the channels suite', () => {
  const ratios = [{ against: 'redis', value: 1.5, unresolved: true }];
  const channelRows = channelsSuite.cases.flatMap((name) =>
    channelsSuite.systems.map((system) => ({
      case: name,
      system,
      usPerOp: 0,
      ...(system === 'redis' ? { opsPerSec: 200 } : { opsPerSec: 300, ratios }),
    })),
  );

  beforeEach(() => store({}));

  it('are filled from a run, even if it missed a requirement', async () => {
    store({ rows: channelRows, redis: '8.1.2', failures: ['too slow'] }, 'channels');
    await publish(root);
    expect(compact('README.md')).toContain('| Coterie | Redis 8.1.2 |');
    expect(compact('README.md')).toContain('| 1 MiB | 300 (1.50× unresolved) | 200 |');
    expect(compact('docs/operations/performance.md')).toContain('| `createAdapter` | 300 (1.50× unresolved) |');
  });

  it('are refused for a partial run', async () => {
    store({ rows: channelRows.filter((row) => row.case !== 'large') }, 'channels');
    await expect(publish(root)).rejects.toThrow('channels.json lacks "large" of redis');
  });
});
