import { SeededRandom } from '@coterie/raft/testing';
import { pageLimits } from '@coterie/store';
import { runCapacities } from './capacities/run-capacities.js';
import { runChannels } from './channels/run-channels.js';
import { checkFinalLeases, checkFinalStates, checkLeaks } from './checks/final-checks.js';
import { checkHistory } from './checks/history-checks.js';
import { IdleChecks } from './checks/idle-checks.js';
import { checkWatches } from './checks/watch-checks.js';
import { ClientHistory } from './clients/client-history.js';
import { startClients } from './clients/client-loop.js';
import { SimLeases } from './clients/sim-leases.js';
import { startQuotas } from './clients/sim-quotas.js';
import { SimIterations } from './clients/sim-iterations.js';
import { SimWatchers } from './clients/sim-watchers.js';
import { writeAt } from './clients/requests.js';
import { SimConfig } from './config/sim-config.js';
import { loadRecipes } from './recipes/recipe-process.js';
import { SimRecipes } from './recipes/sim-recipes.js';
import { states } from './member-states.js';
import { runMembership } from './membership/run-membership.js';
import { runOperations } from './operations/run-operations.js';
import { runOutages } from './outages/run-outages.js';
import { runUntil, type RunUntil } from './run-until.js';
import { runSequence } from './sequences/run-sequence.js';
import { checkLiveness } from './sim-liveness.js';
import { SimNemesis } from './sim-nemesis.js';
import { reportOf, type SimReport } from './sim-report.js';
import { drawParameters, type SimOptions } from './sim-swarm.js';
import { SimWorld } from './sim-world.js';

/** How long a healed cluster may take to serve on all members. It allows for many election timeouts and slow disks. */
const convergeMs = 60_000;

const usualPages = { ...pageLimits };
/** With these, the few leases of a run fill several pages. */
const smallPages = { bytes: 256, objects: 4, garbageBytes: 64, leasesAtOnce: 2 };

/**
 * Runs one seed: a cluster under load and faults, then without faults, then the final checks.
 *
 * Safety is checked while all faults are active. For liveness, a majority is then healed and must serve while the other
 * failures are permanent. Then all faults stop, and all members restart and must converge. Finally, the clients'
 * history is checked against the cluster's.
 *
 * Odd seeds lower the process's limits for lease pages, so await each run before starting the next.
 */
export async function runSeed(seed: number, options: SimOptions = {}): Promise<SimReport> {
  if (seed % 2 === 1) Object.assign(pageLimits, smallPages);
  try {
    return await runWorld(seed, options);
  } finally {
    Object.assign(pageLimits, usualPages);
  }
}

async function runWorld(seed: number, options: SimOptions): Promise<SimReport> {
  if (options.membership !== undefined) return runMembership(seed, options);
  if (options.capacities !== undefined) return runCapacities(seed, options.capacities);
  if (options.channels !== undefined) return runChannels(seed, options.channels);
  if (options.sequence !== undefined) return runSequence(seed, options.sequence);
  if (options.operations !== undefined) return runOperations(seed, options);
  if (options.outages !== undefined) return runOutages(seed, options);
  const parameters = drawParameters(seed, options);
  const { simulatedMs } = parameters;
  if (parameters.recipeClients > 0) await loadRecipes();
  const world = new SimWorld(seed, parameters);
  const history = new ClientHistory();
  const report = (problem: string): void => world.report(problem);
  bootAll(world);
  const nemesis = new SimNemesis(world, seed);
  startClients(world, history, seed);
  startQuotas(world, seed);
  new SimLeases(world, seed);
  const watchers = new SimWatchers(world, history, seed);
  const iterations = new SimIterations(world, history, seed);
  const recipes = parameters.recipeClients > 0 ? new SimRecipes(world, seed) : undefined;
  const config = parameters.configEditors > 0 ? new SimConfig(world, seed) : undefined;
  nemesis.start();
  await runUntil(world, () => false, simulatedMs);
  if (world.problems.length === 0) {
    const random = new SeededRandom(seed ^ 0xc04e);
    await checkLiveness(world, random, nemesis, (condition, ms) => runUntil(world, condition, ms));
  }
  nemesis.stop();
  await converge(world, history, [watchers, config, recipes], new SeededRandom(seed ^ 0x9e7));
  if (world.problems.length === 0) {
    checkHistory(history, world.recorder.log, report);
    checkWatches(watchers.sessions, history, world.recorder.log, report);
    iterations.check(world.recorder.log, report);
  }
  for (const machine of world.machines.values()) {
    world.counts.add('sector lost', machine.lostSectors);
    world.counts.add('log stalled for 5 s', machine.longStalls);
    world.counts.add('log read back', machine.pagesRead);
    world.counts.add('damaged entry read back', machine.pagesRefused);
  }
  return reportOf(seed, world, history);
}

/** Some members start late, which delays the bootstrap. */
function bootAll(world: SimWorld): void {
  const { names, parameters } = world;
  const inTime = Math.max(1, names.length - parameters.lateMembers);
  const lateMs = Math.ceil(parameters.simulatedMs / 10);
  names.forEach((name, i) => {
    if (i < inTime) world.boot(name);
    else world.time.schedule(world.random.nextInt(lateMs), () => world.bootIfDown(name));
  });
}

/** With all members up and connected, the cluster must converge, accept a write on every member and reach one state. */
async function converge(
  world: SimWorld,
  history: ClientHistory,
  workloads: readonly (SimWatchers | SimConfig | SimRecipes | undefined)[],
  random: SeededRandom,
): Promise<void> {
  const run: RunUntil = (condition, ms) => runUntil(world, condition, ms);
  const quiet = new IdleChecks(world, random, run);
  if (world.problems.length > 0) return;
  const settle = async (what: string, condition: () => boolean): Promise<boolean> => {
    if (await runUntil(world, condition, convergeMs)) return true;
    world.report(`convergence: not within ${convergeMs} ms after the faults: ${what} (${states(world)})`);
    return false;
  };
  const whole = (): boolean => {
    const conf = world.leader?.engine.replica?.node.status().conf;
    return conf?.voters.length === world.names.length && conf.votersOutgoing.length === 0;
  };
  if (!(await settle('everybody a voter', whole))) return;
  for (const member of world.clientHosts) if (!(await writeAt(world, member, `last/${member.name}`, settle))) return;
  for (const workload of workloads) await workload?.finish(run);
  await world.remotes.finish((host) => history.open(host), run);
  if (world.problems.length > 0) return;
  const applied = (): readonly (number | undefined)[] => world.alive.map((m) => m.engine.replica?.node.appliedIndex);
  if (!(await settle('equal logs', () => new Set(applied()).size === 1))) return;
  const hashes = world.alive.map((member) => member.engine.replica!.machine.stateHash().chain);
  if (new Set(hashes).size !== 1) world.report(`the final states differ: ${hashes.join(', ')}`);
  await checkFinalStates(world, settle);
  if (world.problems.length === 0) await checkFinalLeases(world, settle);
  if (world.problems.length === 0) await quiet.check();
  if (world.problems.length === 0) await checkLeaks(world, history, settle);
}
