import type { Suite, SuiteOptions } from '../suite.js';
import { findBuild, type Build } from './builds.js';
import { caseNames, caseOf, reopenCase, sizeOf, usualCases } from './cases.js';
import { countCase, type Counts } from './counts.js';
import { loggedPuts, timeCase, timeReopening, type CpuRatio, type Pair } from './cpu-time.js';
import { DataDirs } from './data-dirs.js';
import { checkRecords, recordsFile, writeRecords, type Checked, type RecordsJob } from './records.js';
import { heading, rowLine, type CostRow } from './report.js';
import type { Setup } from './subject.js';

const usualCallers = 64;
const reopenKeys = 100_000;

function reopening(setup: Setup, builds: Pair<Build>, { costs = {}, quick, repeat }: SuiteOptions): Promise<CpuRatio> {
  const size = sizeOf(costs, quick ? reopenKeys / 20 : reopenKeys);
  return timeReopening(setup, builds, size, Math.ceil(loggedPuts(size) / (quick ? 50 : 1)), repeat);
}

async function measure(name: string, setup: Setup, builds: readonly Build[], options: SuiteOptions): Promise<CostRow> {
  const { costs = {}, quick, repeat } = options;
  const pair: Pair<Build> | undefined = builds.length === 2 ? [builds[0]!, builds[1]!] : undefined;
  const row = { case: name, callers: setup.callers };
  if (name === reopenCase) {
    if (pair === undefined) throw new Error('it has only a CPU ratio, which needs --against');
    return { ...row, counts: [], cpu: await reopening(setup, pair, options) };
  }
  const each = caseOf(name, costs, setup.callers, quick);
  const counts: Counts[] = [];
  for (const build of builds) counts.push(await countCase(setup, build, each));
  return { ...row, counts, cpu: pair && (await timeCase(setup, pair, each, repeat)) };
}

async function printTable(dirs: DataDirs, builds: readonly Build[], options: SuiteOptions): Promise<object> {
  const { cases, clients = [usualCallers], signal, print } = options;
  const names = cases ?? usualCases.filter((name) => name !== reopenCase || builds.length > 1);
  const rows: CostRow[] = [];
  const failures: string[] = [];
  for (const callers of clients) {
    print(heading(builds, callers));
    for (const name of names) {
      try {
        rows.push(await measure(name, { dirs, callers, signal }, builds, options));
        print(rowLine(rows.at(-1)!));
      } catch (error) {
        signal.throwIfAborted();
        failures.push(`${name} failed: ${(error as Error).message}`);
        print(failures.at(-1)!);
      }
    }
  }
  return { costs: rows, failures };
}

function useRecords(dirs: DataDirs, build: Build, options: SuiteOptions): Promise<Checked> {
  const { costs, cases, repeat, signal, print } = options;
  const setup: Setup = { dirs, callers: usualCallers, signal };
  const job: RecordsJob = {
    file: recordsFile,
    nodeMajor: Number.parseInt(process.versions.node, 10),
    cases,
    count: (name) => countCase(setup, build, caseOf(name, {}, usualCallers, false)),
    print,
  };
  return costs?.records === 'record' ? writeRecords(job, repeat) : checkRecords(job);
}

/** What common calls cost, in counts that do not depend on the machine, and in CPU time relative to another build. */
export const costsSuite: Suite = {
  summary: 'commits, reads, promises and bytes per call; with --against, also CPU time relative to another build',
  cases: caseNames,
  systems: [],
  async run(options) {
    const { costs = {}, against, folder } = options;
    const dirs = new DataDirs(folder);
    const build = await findBuild(costs.build, folder);
    const builds = against === undefined ? [build] : [build, await findBuild(against, folder)];
    const figures = await (costs.records ? useRecords(dirs, build, options) : printTable(dirs, builds, options));
    return { rows: [], builds: builds.map(({ name }) => name), ...figures };
  },
};
