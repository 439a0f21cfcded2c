import { setTimeout as sleep } from 'node:timers/promises';
import { withDeployment, type Deployment } from '../groups/deployment.js';
import { recipeTables, type RecipeRow } from '../recipes/recipe-report.js';
import { chosenSystems, measureCase, systemNamesOf } from '../recipes/recipe-suite.js';
import type { Recipe } from '../recipes/recipe.js';
import { median } from '../row.js';
import { inFolder, type Suite, type SuiteOptions } from '../suite.js';
import { queueCases, rateCases, type QueueCase, type Sample } from './queue-cases.js';
import type { Memory } from './queue-process.js';
import { queueTables, queueVerdicts, type QueueRow } from './queue-report.js';

const systems = ['coterie', 'bullmq'] as const;
type SystemName = (typeof systems)[number];

const program = new URL('./queue-process.js', import.meta.url);
const rates: Recipe = { name: 'queue', baseline: 'bullmq', program, cases: rateCases };
const caseNames = [...Object.keys(rateCases), ...Object.keys(queueCases)];
const runMsMax = 600_000;
const quickDivisor = 10;

/** One run in new processes, so that it inherits neither history nor memory from another. */
async function runOnce(system: SystemName, each: QueueCase, jobs: number, options: SuiteOptions): Promise<Sample> {
  const { signal } = options;
  const run = async ({ members }: Deployment): Promise<Sample> => {
    await each.warmUp(members, jobs);
    return each.measure(members, jobs * (each.backlogFactor ?? 1));
  };
  const over = new AbortController();
  const tooLong = async (): Promise<never> => {
    await sleep(runMsMax, undefined, { signal: AbortSignal.any([signal, over.signal]) });
    throw new Error(`it took more than ${runMsMax} ms`);
  };
  const build = system === 'coterie' ? 'coterie' : undefined;
  try {
    return await inFolder(options, (folder) =>
      withDeployment({ program, build, folder, signal }, (deployment) => Promise.race([run(deployment), tooLong()])),
    );
  } finally {
    over.abort();
  }
}

/** The median rate, the percentiles of all latencies, and the highest memory. */
function figuresOf(samples: readonly Sample[], each: QueueCase): Omit<QueueRow, 'case' | 'system' | 'what' | 'jobs'> {
  const latenciesMs = samples.flatMap((sample) => sample.latenciesMs ?? []).sort((a, b) => a - b);
  if (latenciesMs.length > 0) {
    const usPerOp = 1_000 * median(latenciesMs);
    return { opsPerSec: 1e6 / usPerOp, usPerOp, p99Us: 1_000 * latenciesMs[Math.ceil(0.99 * latenciesMs.length) - 1]! };
  }
  const opsPerSec = median(samples.flatMap((sample) => sample.jobsPerSec ?? []));
  const memory = (samples[0]?.memory ?? []).map((_, i): Memory => {
    const highest = (kind: keyof Memory): number => Math.max(...samples.map((sample) => sample.memory![i]![kind]));
    return { rssBefore: highest('rssBefore'), rss: highest('rss'), heap: highest('heap') };
  });
  return { opsPerSec, usPerOp: 1e6 / opsPerSec, ...(each.backlogFactor === undefined ? {} : { memory }) };
}

/** The systems alternate, so that a change in the machine's load affects both. */
async function measure(name: string, wanted: readonly SystemName[], options: SuiteOptions): Promise<QueueRow[]> {
  const each = queueCases[name]!;
  const jobs = options.jobs ?? Math.ceil(each.jobs / (options.quick ? quickDivisor : 1));
  const runs = wanted
    .filter((system) => system === 'coterie' || each.backlogFactor === undefined)
    .map((system) => ({ system, samples: [] as Sample[] }));
  for (let round = 0; round < options.repeat; round++)
    for (const { system, samples } of runs) samples.push(await runOnce(system, each, jobs, options));
  return runs.map(({ system, samples }) => ({
    case: name,
    system,
    what: each.what,
    jobs: samples[0]?.latenciesMs?.length ?? jobs * (each.backlogFactor ?? 1),
    ...figuresOf(samples, each),
  }));
}

/** The job queue beside BullMQ. */
export const queueSuite: Suite = {
  summary: 'adding and draining jobs, and the time to the handler, beside BullMQ on Redis with appendfsync always',
  cases: caseNames,
  systems: systemNamesOf(rates),
  async run(options) {
    const { cases, quick, against, signal, print } = options;
    const chosen = await chosenSystems(rates, options);
    const wanted = systems.filter((name) => chosen.some((system) => system.name === name));
    const rateRows: (RecipeRow & QueueRow)[] = [];
    const otherRows: QueueRow[] = [];
    const failures: string[] = [];
    for (const name of caseNames.filter((each) => cases?.has(each) ?? true)) {
      print(`measuring ${name}`);
      try {
        const rate = rateCases[name];
        if (rate === undefined) {
          otherRows.push(...(await measure(name, wanted, options)));
        } else {
          const about = { what: rate.what, jobs: options.jobs ?? rate.jobs };
          rateRows.push(...(await measureCase(name, rate, chosen, options)).map((row) => ({ ...row, ...about })));
        }
      } catch (error) {
        signal.throwIfAborted();
        failures.push(`${name}: ${String(error)}`);
        print(`${name} failed: ${String(error)}`);
      }
    }
    for (const text of [...recipeTables(rates, rateRows), ...queueTables(otherRows)]) print(`${text}\n`);
    const rows = [...rateRows, ...otherRows];
    const verdicts = queueVerdicts(rows);
    for (const { line } of verdicts) print(line);
    if (quick) print('A quick run is too short to fail on a requirement.');
    else failures.push(...verdicts.filter(({ missed }) => missed).map(({ line }) => line));
    return { against, rows, failures };
  },
};
