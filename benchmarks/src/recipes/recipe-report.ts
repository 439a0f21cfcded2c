import { comparedWith, marginText, type Verdict } from '../method/stability.js';
import { marginLegend, whole } from '../report/tables.js';
import type { MicroRow } from '../suite.js';
import { table } from '../table.js';
import type { Recipe } from './recipe.js';

/** An adapter's case with one operation at a time also has the median and the 99th percentile of its latencies. */
export interface RecipeFigures extends Verdict {
  readonly p50Us?: number;
  readonly p99Us?: number;
}

/** The warm figures, and those of the first `operations` calls of new processes. */
export interface RecipeRow extends MicroRow, RecipeFigures {
  readonly cold: RecipeFigures & { readonly operations: number };
}

interface View {
  readonly title: string;
  readonly of: (row: RecipeRow) => RecipeFigures;
  readonly figure: 'opsPerSec' | 'p50Us' | 'p99Us';
}

const views: readonly View[] = [
  { title: 'operations per second', of: (row) => row, figure: 'opsPerSec' },
  { title: 'cold operations per second', of: (row) => row.cold, figure: 'opsPerSec' },
  { title: 'median latency in µs', of: (row) => row, figure: 'p50Us' },
  { title: 'p99 latency in µs', of: (row) => row, figure: 'p99Us' },
];

const setups = [
  { title: 'three processes', suffix: '' },
  { title: 'one process', suffix: '-solo' },
];

/** The tables that have rows, then the notes. */
export function recipeTables({ name, baseline, cases }: Recipe, rows: readonly RecipeRow[]): string[] {
  const tables = setups.flatMap(({ title, suffix }) => {
    const other = rows.some(({ system }) => system === `other${suffix}`) ? ['other'] : [];
    const systems = ['coterie', ...other, baseline].map((system) => system + suffix);
    const chosen = rows.filter(({ system }) => systems.includes(system));
    return views.flatMap((view) => tableOf(`${name}: ${view.title}, ${title}`, chosen, systems, view, cases));
  });
  const notes = rows.flatMap((row) =>
    [row.cold.note, row.note].flatMap((note) => (note === undefined ? [] : [`${row.case}, ${row.system}: ${note}`])),
  );
  if (rows.some((row) => row.unresolved ?? row.cold.unresolved)) notes.push(marginLegend);
  return notes.length === 0 ? tables : [...tables, notes.join('\n')];
}

function tableOf(
  title: string,
  rows: readonly RecipeRow[],
  systems: readonly string[],
  { of, figure }: View,
  cases: Recipe['cases'],
): string[] {
  const pairs = systems.flatMap((system) => comparedWith(system, systems).map((against) => ({ system, against })));
  // The rule judges throughput only.
  const margin = figure === 'opsPerSec' ? marginText : (): string => '';
  const names = new Set(rows.filter((row) => of(row)[figure] !== undefined).map((row) => row.case));
  const lines = [...names].map((name) => {
    const bySystem = new Map(rows.filter((row) => row.case === name).map((row) => [row.system, of(row)]));
    const values = systems.map((system) => {
      const figures = bySystem.get(system);
      return figures === undefined ? '-' : whole(figures[figure]!) + (figures.ratios ? '' : margin(figures));
    });
    const ratios = pairs.map(({ system, against }) => {
      const ratio = bySystem.get(system)?.ratios?.find((each) => each.against === against);
      if (ratio === undefined) return '-';
      return (bySystem.get(system)![figure]! / bySystem.get(against)![figure]!).toFixed(2) + margin(ratio);
    });
    return [`${name}: ${cases[name]!.what}`, ...values, ...ratios];
  });
  const header = [title, ...systems, ...pairs.map(({ system, against }) => `${system} / ${against}`)];
  return lines.length === 0 ? [] : [table([header, ...lines])];
}
