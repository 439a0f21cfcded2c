import fs from 'node:fs';
import path from 'node:path';
import { timeChart } from '../report/charts.js';
import { htmlPage, tag } from '../report/html.js';
import type { Sample } from './sample.js';
import { tolerances } from './verdict.js';

const charted = { ...tolerances, 'lock cost': { unit: 'times a new store' } };

/** Writes the samples, and a page with one chart per figure. @returns the page's path */
export function writeReport(out: string, runs: ReadonlyMap<string, readonly Sample[]>, verdict: string): string {
  const charts = (Object.keys(charted) as (keyof typeof charted)[]).map((figure) => {
    const lines = [...runs].map(([title, samples]) => ({
      title,
      points: samples.map((sample) => [sample.seconds / 60, sample[figure] ?? NaN] as const),
    }));
    return timeChart(figure, charted[figure].unit, lines);
  });
  const page = path.join(out, 'index.html');
  fs.writeFileSync(path.join(out, 'samples.json'), JSON.stringify(Object.fromEntries(runs)));
  fs.writeFileSync(page, htmlPage('Coterie soak test', [tag('pre', verdict), ...charts]));
  return page;
}
