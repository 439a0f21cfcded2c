// Runs the suites that compare a recipe or an adapter with Redis, on three members and on one.
import { withDeployment, type Deployment, type Plan } from '../groups/deployment.js';
import { alternate, naming, type Contender, type Phase, type Phases } from '../method/alternation.js';
import { inBuild, installOtherBuild, otherName } from '../method/other-build.js';
import { countsFor, planOf } from '../method/plan.js';
import { verdictOf } from '../method/stability.js';
import { totalOf } from '../method/turn-limit.js';
import { median } from '../row.js';
import { inFolder, type Suite, type SuiteOptions } from '../suite.js';
import { redis } from '../systems/redis.js';
import { recipeTables, type RecipeFigures, type RecipeRow } from './recipe-report.js';
import type { Recipe, RecipeCase, RunTurn } from './recipe.js';

/** A setup of processes. */
export interface RecipeSystem extends Pick<Plan, 'program' | 'build' | 'size'> {
  readonly name: string;
}

type Latencies = readonly number[];

/** The names that `--systems` accepts. */
export const systemNamesOf = ({ baseline }: Recipe): string[] => [
  'coterie',
  baseline,
  'coterie-solo',
  `${baseline}-solo`,
];

/** The suite of all cases of a recipe. */
export function recipeSuite(summary: string, recipe: Recipe): Suite {
  return {
    summary,
    cases: Object.keys(recipe.cases),
    systems: systemNamesOf(recipe),
    async run(options) {
      const { repeat, against, cases, print } = options;
      const systems = await chosenSystems(recipe, options);
      const rows: RecipeRow[] = [];
      try {
        for (const name of Object.keys(recipe.cases).filter((each) => cases?.has(each) ?? true)) {
          console.error(`measuring ${name}`);
          rows.push(...(await measureCase(name, recipe.cases[name]!, systems, options)));
        }
      } finally {
        for (const text of recipeTables(recipe, rows)) print(`${text}\n`);
      }
      return { method: 'turns', repeat, against, rows };
    },
  };
}

/** The available systems that the options ask for. The other build follows each of Coterie's. */
export async function chosenSystems(recipe: Recipe, options: SuiteOptions): Promise<RecipeSystem[]> {
  const { program, baseline } = recipe;
  const { systems, against, folder, print } = options;
  const chosen = systemNamesOf(recipe).filter((name) => systems?.has(name) ?? true);
  const missing = chosen.some((name) => name.startsWith(baseline)) ? redis.unavailable() : undefined;
  if (missing !== undefined) print(`${baseline} is skipped: ${missing}`);
  if (against !== undefined) print(`The other build is ${against}.`);
  const other = against === undefined ? undefined : await installOtherBuild(against, folder);
  return chosen.flatMap((name): RecipeSystem[] => {
    const size = name.endsWith('-solo') ? 1 : 3;
    if (name.startsWith(baseline)) return missing === undefined ? [{ name, program, size, build: undefined }] : [];
    const own = { name, program, size, build: 'coterie' };
    return other === undefined ? [own] : [own, { ...own, name: otherName(name), program: inBuild(program, other) }];
  });
}

/** A row per system. Every round starts new processes, so that it has cold figures and inherits no checkpoint. */
export async function measureCase(
  name: string,
  each: RecipeCase,
  all: readonly RecipeSystem[],
  options: SuiteOptions,
): Promise<RecipeRow[]> {
  const systems = all.filter(({ size }) => each.needsSeveral !== true || size !== 1);
  if (systems.length === 0) return [];
  const rounds: Phases<Latencies>[] = [];
  while (rounds.length < options.repeat) rounds.push(await measureRound(systems, each, options));
  return systems.map((system) => rowOf(name, system.name, rounds));
}

function measureRound(
  systems: readonly RecipeSystem[],
  each: RecipeCase,
  options: SuiteOptions,
): Promise<Phases<Latencies>> {
  const { signal } = options;
  const plan = planOf(each.counts ?? countsFor(each.clients(options)), options);
  const startRest = (started: readonly Contender<Latencies>[]): Promise<Phases<Latencies>> => {
    const system = systems[started.length];
    if (system === undefined) return alternate(started, plan, signal);
    return inFolder(options, (folder) =>
      withDeployment({ ...system, folder, signal }, async (deployment) => {
        const run = await naming(system.name, each.prepare(deployment.members, options));
        return startRest([...started, contenderOf(system.name, deployment, run)]);
      }),
    );
  };
  return startRest([]);
}

function contenderOf(name: string, { processes }: Deployment, run: RunTurn): Contender<Latencies> {
  const latenciesMs: Latencies[] = [];
  return {
    name,
    processes,
    async run(limit) {
      const { latenciesMs: own = [], ...result } = await run(limit);
      latenciesMs.push(own);
      return result;
    },
    mark: () => Promise.resolve(latenciesMs.splice(0).flat()),
  };
}

function rowOf(name: string, system: string, rounds: readonly Phases<Latencies>[]): RecipeRow {
  const figuresOf = (phases: readonly Phase<Latencies>[]): RecipeFigures => {
    const us = phases.flatMap((phase) => phase.get(system)!.figures.map((ms) => 1_000 * ms)).sort((a, b) => a - b);
    const latency = us.length === 0 ? {} : { p50Us: median(us), p99Us: us[Math.ceil(0.99 * us.length) - 1]! };
    return { ...verdictOf(phases, system), ...latency };
  };
  const warm = figuresOf(rounds.map((round) => round.warm!));
  const { operations } = totalOf(rounds[0]!.cold!.get(system)!.turns);
  const cold = { operations, ...figuresOf(rounds.map((round) => round.cold!)) };
  return { case: name, system, ...warm, usPerOp: 1e6 / warm.opsPerSec, cold };
}
