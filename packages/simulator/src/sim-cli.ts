import os from 'node:os';
import { parseArgs } from 'node:util';
import { runTasks, type SimOutcome } from './sim-jobs.js';
import type { SimReport } from './sim-report.js';
import { SimSummary } from './sim-summary.js';
import type { SimTask } from './sim-worker.js';

/**
 * `npm run sim -- [--world W] [--seeds N] [--seed S] [--minutes M | --seconds S] [--recipes] [--no-config]
 * [--jobs J] [--twice]`
 */
const { values } = parseArgs({
  options: {
    /** `static` has a fixed member list. In `membership`, members join and leave. */
    world: { type: 'string', default: 'static' },
    /** How many seeds; with `--seed` alone it is one. */
    seeds: { type: 'string' },
    /** The first one. Left out: by chance. */
    seed: { type: 'string' },
    /** Simulated minutes of faults, the mean over many seeds. */
    minutes: { type: 'string' },
    /** Instead: simulated seconds of faults, the same for every seed. */
    seconds: { type: 'string' },
    /** In every world some clients use locks, elections, barriers and jobs. */
    recipes: { type: 'boolean', default: false },
    /** Leaves out the live configuration workload. */
    'no-config': { type: 'boolean', default: false },
    /** Every world is drawn from its seed. This is so in any case; who likes may say it. */
    swarm: { type: 'boolean', default: true },
    /** Processes. Left out: one a core. */
    jobs: { type: 'string' },
    /** Runs every seed twice and compares the event hashes; without it one in twenty. */
    twice: { type: 'boolean', default: false },
  },
});

const defaultSeeds = 20;
/** One seed in so many is run twice. */
const repeatEvery = 20;
/** The membership world shows all its events within this many simulated hours. */
const membershipBatchHours = 4;
const say = (text: string): void => void process.stdout.write(`${text}\n`);
const membership = values.world === 'membership';
const minutes = values.minutes ?? (membership ? '1' : '4');
const length = values.seconds === undefined ? `--minutes ${minutes}` : `--seconds ${values.seconds}`;
const worlds = membership
  ? `--world membership ${length}`
  : `${length}${values.recipes ? ' --recipes' : ''}${values['no-config'] ? ' --no-config' : ''}`;

async function main(): Promise<number> {
  if (!membership && values.world !== 'static') refuse(`--world must be static or membership, not '${values.world}'`);
  if (membership && values.recipes) refuse('--recipes is not available with --world membership');
  const workloads = membership ? { membership: {} } : { recipes: values.recipes, config: !values['no-config'] };
  const options =
    values.seconds === undefined
      ? { ...workloads, meanMs: positive('minutes', minutes) * 60_000 }
      : { ...workloads, simulatedMs: positive('seconds', values.seconds) * 1000 };
  const first = values.seed === undefined ? 1 + (Date.now() % 1_000_000_000) : positive('seed', values.seed);
  const count =
    values.seeds !== undefined ? positive('seeds', values.seeds) : values.seed === undefined ? defaultSeeds : 1;
  const cores = values.jobs === undefined ? os.availableParallelism() : positive('jobs', values.jobs);
  const jobs = Math.min(count, cores);
  const tasks = Array.from({ length: count }, (_, i): SimTask => {
    return { seed: first + i, options, twice: values.twice || i % repeatEvery === 0 };
  });
  const summary = new SimSummary(membership ? membershipBatchHours : undefined);
  const begun = process.hrtime.bigint();
  await runTasks(tasks, jobs, (outcome) => tell(outcome, summary));
  for (const line of summary.lines(Number(process.hrtime.bigint() - begun) / 1e9, jobs)) say(line);
  if (summary.vacuous.length > 0) say(`vacuous: never happened: ${summary.vacuous.join(', ')}`);
  return summary.failed.length === 0 && summary.vacuous.length === 0 ? 0 : 1;
}

function tell(outcome: SimOutcome, summary: SimSummary): void {
  const { seed } = outcome.task;
  const replay = `  replay: npm run sim -- --seed ${seed} ${worlds}`;
  if ('broke' in outcome) {
    say(`seed ${seed}: FAILED: ${outcome.broke}\n${replay}`);
    summary.broke(seed);
    return;
  }
  const { report, again } = outcome.answer;
  const repeats = again === undefined || again === report.eventHash;
  const ok = report.problems.length === 0 && repeats;
  summary.add(outcome.answer, ok);
  show(report, ok);
  if (!repeats) say(`  NOT DETERMINISTIC: event hash ${report.eventHash} and then ${again}`);
  if (!ok) say(`${replay}\n  drawn: ${JSON.stringify(report.parameters)}`);
}

function show(report: SimReport, ok: boolean): void {
  const { seed, operations, acked, unknown, reads, leaderChanges, counts, simulatedMs, eventHash } = report;
  const happened = Object.entries(counts)
    .filter(([, times]) => times > 0)
    .map(([what, times]) => `${what} ${times}`)
    .join(', ');
  say(
    `seed ${seed}: ${report.parameters.members} members, ${(simulatedMs / 1000).toFixed(0)} s, operations ${operations} acked ${acked} unknown ${unknown} reads ${reads} ` +
      `leaders ${leaderChanges}; ${happened}; hash ${eventHash} ${ok ? 'ok' : 'FAILED'}`,
  );
  for (const problem of report.problems) say(`  ${problem}`);
}

function positive(name: string, text: string): number {
  const value = Number(text);
  if (!Number.isSafeInteger(value) || value < 1) refuse(`--${name} takes a positive whole number, not '${text}'`);
  return value;
}

function refuse(reason: string): never {
  say(reason);
  process.exit(2);
}

process.exitCode = await main();
