import { setTimeout as sleep } from 'node:timers/promises';
import { findBuild, type Build } from '../costs/builds.js';
import { inFolder, type Suite, type SuiteOptions } from '../suite.js';
import { everydayCalls } from './calls.js';
import { Deployment } from './deployment.js';
import { habits } from './habits.js';

interface CellName {
  readonly habit: string;
  readonly call: string;
  readonly system: string;
}

const systems = ['coterie', 'coterie-worker'];
/** A cell that takes this long is stuck. */
const cellMsMax = 180_000;

/** Those that are named, or all if none is. */
function chosen(all: readonly string[], named: ReadonlySet<string> | undefined): readonly string[] {
  const some = all.filter((name) => named?.has(name));
  return some.length > 0 ? some : all;
}

/** With `--quick` and without `--cases`, the seed chooses one cell of each habit. */
function cellsOf(options: SuiteOptions): CellName[] {
  const seed = Number(process.env['COTERIE_HABITS_SEED'] ?? 0);
  if (!Number.isSafeInteger(seed) || seed < 0) throw new Error('COTERIE_HABITS_SEED must be a whole number from 0');
  return chosen(Object.keys(habits), options.cases).flatMap((habit, at) => {
    const calls = habit === 'order' ? ['writes'] : chosen(Object.keys(everydayCalls), options.cases);
    const cells = calls.flatMap((call) => chosen(systems, options.systems).map((system) => ({ habit, call, system })));
    return options.quick && options.cases === undefined ? [cells[(seed + at) % cells.length]!] : cells;
  });
}

/** @returns its findings */
async function runCell({ habit, call, system }: CellName, build: Build, options: SuiteOptions): Promise<string[]> {
  const { quick, signal, print } = options;
  const findings: string[] = [];
  const fail = (finding: string): void => void findings.push(finding);
  const figures = await inFolder(options, async (folder) => {
    const deployment = new Deployment(build, system === 'coterie-worker', folder);
    const ended = new AbortController();
    const deadline = sleep(cellMsMax, undefined, { signal: AbortSignal.any([signal, ended.signal]) });
    const stuck = deadline.then(() => fail(`not done within ${cellMsMax} ms`));
    try {
      return await Promise.race([habits[habit]!({ call, deployment, quick, fail }), stuck]);
    } catch (error) {
      signal.throwIfAborted();
      fail(String(error));
      return undefined;
    } finally {
      ended.abort();
      await deployment.close();
    }
  });
  const verdict = findings.length === 0 ? 'ok' : 'FAILED';
  print(`${habit.padEnd(9)}${call.padEnd(17)}${system.padEnd(16)}${verdict.padEnd(8)}${figures ?? ''}`.trimEnd());
  for (const finding of findings) print(`  ${finding}`);
  return findings.map((finding) => `${habit}, ${call}, ${system}: ${finding}`);
}

/** Everyday calls, made in the ways that applications make them. */
export const habitsSuite: Suite = {
  summary: 'checks calls that start together, by the thousand, are given up, or have a new handle each',
  cases: [...Object.keys(habits), ...Object.keys(everydayCalls)],
  systems,
  async run(options) {
    const build = await findBuild(options.costs?.build, options.folder);
    const failures: string[] = [];
    for (const cell of cellsOf(options)) failures.push(...(await runCell(cell, build, options)));
    return { rows: [], builds: [build.name], failures };
  },
};
