import os from 'node:os';
import { parseArgs } from 'node:util';
import { recipeNames } from './recipes/recipe-names.js';
import { sequenceCount, stepsMax } from './sequences/sequence.js';
import { runTasks, type SimOutcome } from './sim-jobs.js';
import type { SimReport } from './sim-report.js';
import { SimSummary } from './sim-summary.js';
import type { SimOptions } from './sim-swarm.js';
import type { SimTask } from './sim-worker.js';

const usage = `Usage: npm run sim -- [options]

Runs clusters under faults in virtual time. See docs/internals/simulator.md.

  --world W     static (default) has a fixed member list; in membership, members join and leave;
                in operations, an operator follows the manual's runbooks;
                in sequences, each seed is one sequence of runbook steps, without faults;
                in capacities, links, disks and event loops are slow;
                in channels, members and clients publish and subscribe;
                in outages, the cluster loses its quorum, and clocks are wrong
  --steps N     the length of a sequence (default: 2)
  --seeds N     number of seeds (default: 20, or 1 with --seed), or "all" sequences
  --seed S      first seed (default: from the clock)
  --minutes M   mean simulated minutes of faults per seed (default: 4, or 1 with --world membership)
  --seconds S   exact simulated seconds of faults per seed, instead of --minutes (default with --world operations: 20)
  --recipes     add clients that use the recipes
  --recipe R    the same with only this recipe, such as "job queue"; can be repeated
  --no-config   leave out the live configuration workload
  --jobs J      number of processes (default: one per core)
  --twice       run every seed twice and compare event hashes (default: one seed in twenty)
  --mutants     test the simulator with deliberate bugs; see --mutants --help
  -h, --help    print this text`;

function readOptions() {
  try {
    return parseArgs({
      options: {
        world: { type: 'string', default: 'static' },
        steps: { type: 'string', default: '2' },
        seeds: { type: 'string' },
        seed: { type: 'string' },
        minutes: { type: 'string' },
        seconds: { type: 'string' },
        recipes: { type: 'boolean', default: false },
        recipe: { type: 'string', multiple: true },
        'no-config': { type: 'boolean', default: false },
        /** Accepted and ignored: every world is drawn from its seed. */
        swarm: { type: 'boolean', default: true },
        jobs: { type: 'string' },
        twice: { type: 'boolean', default: false },
        help: { type: 'boolean', short: 'h', default: false },
      },
    }).values;
  } catch (error) {
    return refuse((error as Error).message.split('\n')[0]!);
  }
}

const values = readOptions();
const worldNames = 'static, membership, operations, sequences, capacities, channels or outages';
const defaultSeeds = 20;
/** One seed in so many is run twice. */
const repeatEvery = 20;
/** The other worlds show all their events within this many simulated hours. */
const batchHours: Readonly<Record<string, number>> = {
  membership: 4,
  operations: 2,
  sequences: Infinity,
  capacities: 3,
  channels: 2,
  outages: 4,
};
const print = (text: string): void => void process.stdout.write(`${text}\n`);
const isStatic = values.world === 'static';
const minutes = values.minutes ?? (isStatic ? '4' : '1');
const seconds = values.seconds ?? (values.world === 'operations' && values.minutes === undefined ? '20' : undefined);
const length = seconds === undefined ? `--minutes ${minutes}` : `--seconds ${seconds}`;
const recipeFlags =
  values.recipe?.map((name) => ` --recipe "${name}"`).join('') ?? (values.recipes ? ' --recipes' : '');
const worlds = isStatic
  ? `${length}${recipeFlags}${values['no-config'] ? ' --no-config' : ''}`
  : `--world ${values.world} ${values.world === 'sequences' ? `--steps ${values.steps}` : length}`;

async function main(): Promise<number> {
  if (values.help) {
    print(usage);
    return 0;
  }
  const recipesUsed = (values.recipe ?? recipeNames).map(
    (given) =>
      recipeNames.find((name) => name === given) ??
      refuse(`--recipe takes one of ${recipeNames.join(', ')}, not '${given}'`),
  );
  const steps = positive('steps', values.steps);
  if (steps > stepsMax) refuse(`--steps takes at most ${stepsMax}`);
  const workloads = new Map<string, SimOptions>([
    ['static', { recipes: recipeFlags !== '', recipesUsed, config: !values['no-config'], anchors: true }],
    ['membership', { membership: {}, anchors: true }],
    ['operations', { operations: {}, anchors: true }],
    ['sequences', { sequence: steps }],
    ['capacities', { capacities: {} }],
    ['channels', { channels: {} }],
    ['outages', { outages: {} }],
  ]).get(values.world);
  if (workloads === undefined) refuse(`--world must be ${worldNames}, not '${values.world}'`);
  if (!isStatic && recipeFlags !== '') refuse(`recipes are not available with --world ${values.world}`);
  const options =
    seconds === undefined
      ? { ...workloads, meanMs: positive('minutes', minutes) * 60_000 }
      : { ...workloads, simulatedMs: positive('seconds', seconds) * 1000 };
  const first = values.seed === undefined ? 1 + (Date.now() % 1_000_000_000) : positive('seed', values.seed);
  const count = seedCount(steps);
  const cores = values.jobs === undefined ? os.availableParallelism() : positive('jobs', values.jobs);
  const jobs = Math.min(count, cores);
  const tasks = Array.from({ length: count }, (_, i): SimTask => {
    return { seed: first + i, options, twice: values.twice || i % repeatEvery === 0 };
  });
  const summary = new SimSummary(batchHours[values.world]);
  const begun = process.hrtime.bigint();
  await runTasks(tasks, jobs, (outcome) => printOutcome(outcome, summary));
  for (const line of summary.lines(Number(process.hrtime.bigint() - begun) / 1e9, jobs)) print(line);
  if (summary.vacuous.length > 0) print(`vacuous: never happened: ${summary.vacuous.join(', ')}`);
  return summary.failed.length === 0 && summary.vacuous.length === 0 ? 0 : 1;
}

function seedCount(steps: number): number {
  if (values.seeds === undefined) return values.seed === undefined ? defaultSeeds : 1;
  if (values.seeds !== 'all' || values.world !== 'sequences') return positive('seeds', values.seeds);
  return steps > 3 ? refuse('--seeds all takes at most 3 steps') : sequenceCount(steps);
}

function printOutcome(outcome: SimOutcome, summary: SimSummary): void {
  const { seed } = outcome.task;
  const replay = `  replay: npm run sim -- --seed ${seed} ${worlds}`;
  if ('broke' in outcome) {
    print(`seed ${seed}: FAILED: ${outcome.broke}\n${replay}`);
    summary.broke(seed);
    return;
  }
  const { report, again } = outcome.answer;
  const repeats = again === undefined || again === report.eventHash;
  const ok = report.problems.length === 0 && repeats;
  summary.add(outcome.answer, ok);
  show(report, ok);
  if (!repeats) print(`  NOT DETERMINISTIC: event hash ${report.eventHash} and then ${again}`);
  if (!ok) print(`${replay}\n  drawn: ${JSON.stringify(report.parameters)}`);
}

function show(report: SimReport, ok: boolean): void {
  const { seed, operations, acked, unknown = 0, reads, leaderChanges, counts, simulatedMs, eventHash } = report;
  const happened = Object.entries(counts)
    .filter(([, times]) => times > 0)
    .map(([what, times]) => `${what} ${times}`)
    .join(', ');
  print(
    `seed ${seed}: ${report.parameters.members} members, ${(simulatedMs / 1000).toFixed(0)} s, operations ${operations} acked ${acked} unknown ${unknown} reads ${reads} ` +
      `leaders ${leaderChanges}; ${happened}; hash ${eventHash} ${ok ? 'ok' : 'FAILED'}`,
  );
  for (const problem of report.problems) print(`  ${problem}`);
}

function positive(name: string, text: string): number {
  const value = Number(text);
  if (!Number.isSafeInteger(value) || value < 1) refuse(`--${name} takes a positive whole number, not '${text}'`);
  return value;
}

function refuse(reason: string): never {
  process.stderr.write(`sim: ${reason} (see npm run sim -- --help)\n`);
  process.exit(2);
}

process.exitCode = await main();
