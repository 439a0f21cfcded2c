import fs from 'node:fs';
import { table } from '../table.js';
import { quantile } from './quantile.js';
import { advice, fails, judge, recordedCounts, type CaseRecord, type Cell, type Values } from './verdict.js';

/** The contents of `results/costs.json`. */
export interface Records {
  /** Promises and heap bytes differ between versions of V8. */
  readonly nodeMajor: number;
  readonly cases: Readonly<Record<string, CaseRecord>>;
}

/** What checking and recording work with. */
export interface RecordsJob {
  readonly file: URL | string;
  /** The major version of the running Node. */
  readonly nodeMajor: number;
  /** The default is all that have a record. */
  readonly cases: ReadonlySet<string> | undefined;
  /** Counts a case in new processes. */
  readonly count: (name: string) => Promise<Values>;
  readonly print: (line: string) => void;
}

/** What `--json` stores of a check. */
export interface Checked {
  /** Every measurement of each case. */
  readonly attempts: Readonly<Record<string, readonly Values[]>>;
  readonly failures: readonly string[];
}

/** The committed records. */
export const recordsFile = new URL('../../results/costs.json', import.meta.url);
const attemptsMax = 3;

/** Reads a file of records. */
export const readRecords = (file: URL | string): Records => JSON.parse(fs.readFileSync(file, 'utf8')) as Records;

function chosen({ cases }: RecordsJob, records: Records): [string, CaseRecord][] {
  return [...(cases ?? Object.keys(records.cases))].map((name) => {
    const record = records.cases[name];
    if (record === undefined) throw new Error(`the case ${name} has no record: add it to results/costs.json`);
    return [name, record];
  });
}

function rounded({ commits, reads, promises, heapBytes }: Values): Values {
  const hundredths = (value: number): number => Math.round(value * 100) / 100;
  return {
    commits: hundredths(commits),
    reads: hundredths(reads),
    promises: hundredths(promises),
    heapBytes: Math.round(heapBytes),
  };
}

/** Compares the counts with their records. A case that differs is measured again before it is judged. */
export async function checkRecords(job: RecordsJob): Promise<Checked> {
  const records = readRecords(job.file);
  if (job.nodeMajor !== records.nodeMajor) {
    job.print(`The check is skipped: its records are for Node ${records.nodeMajor}, not ${job.nodeMajor}.`);
    return { attempts: {}, failures: [] };
  }
  const attempts: Record<string, Values[]> = {};
  const lines = [['measured / recorded', ...recordedCounts, 'attempts']];
  const findings: [string, Cell][] = [];
  for (const [name, record] of chosen(job, records)) {
    const own: Values[] = (attempts[name] = []);
    let cells: Cell[];
    do {
      own.push(rounded(await job.count(name)));
      cells = judge(record, own);
    } while (cells.some(fails) && own.length < attemptsMax);
    lines.push([name, ...cells.map(({ measured, recorded }) => `${measured} / ${recorded}`), String(own.length)]);
    for (const cell of cells) if (cell.verdict !== 'ok') findings.push([name, cell]);
  }
  job.print(table(lines));
  for (const [name, cell] of findings) job.print(`${fails(cell) ? 'FAILED' : 'NOTE'} ${advice(name, cell)}`);
  return { attempts, failures: findings.filter(([, cell]) => fails(cell)).map(([name, cell]) => advice(name, cell)) };
}

/** Replaces the recorded values by the medians of `repeat` measurements, and keeps the tolerances. */
export async function writeRecords(job: RecordsJob, repeat: number): Promise<Checked> {
  const records = readRecords(job.file);
  if (job.nodeMajor !== records.nodeMajor) throw new Error(`--record needs Node ${records.nodeMajor}`);
  const cases = { ...records.cases };
  const attempts: Record<string, Values[]> = {};
  const lines = [['new / old (range of the runs)', ...recordedCounts]];
  const notes: string[] = [];
  for (const [name, old] of chosen(job, records)) {
    const runs: Values[] = (attempts[name] = []);
    while (runs.length < repeat) runs.push(rounded(await job.count(name)));
    const record = { ...old };
    const cells = recordedCounts.map((count) => {
      const values = runs.map((run) => run[count]);
      record[count] = quantile(values, 0.5);
      const rangePercent = (100 * (Math.max(...values) - Math.min(...values))) / (record[count] || 1);
      if (rangePercent > (old.tolerancePercent[count] ?? 0))
        notes.push(`${name}: ${count} is noisier than its tolerance.`);
      return `${record[count]} / ${old[count]} (${rangePercent.toFixed(1)} %)`;
    });
    for (const { count, verdict } of judge(old, [record])) {
      if (verdict === 'higher') notes.push(`${name}: ${count} was raised, which needs a line in CHANGELOG.md.`);
    }
    cases[name] = record;
    lines.push([name, ...cells]);
  }
  fs.writeFileSync(job.file, `${JSON.stringify({ ...records, cases }, undefined, 2)}\n`);
  for (const line of [table(lines), ...notes]) job.print(line);
  return { attempts, failures: [] };
}
