import type { SimReport } from './sim-report.js';
import { runSeed } from './sim-run.js';
import type { SimOptions } from './sim-swarm.js';

/** A worker's task: one seed, run once or twice. */
export interface SimTask {
  readonly seed: number;
  readonly options: SimOptions;
  readonly twice: boolean;
}

/** A worker's result. `again` is the event hash of the second run, and `cpuMs` the CPU time of both. */
export interface SimAnswer {
  readonly report: SimReport;
  readonly cpuMs: number;
  readonly again?: string | undefined;
}

async function perform({ seed, options, twice }: SimTask): Promise<SimAnswer> {
  const before = process.cpuUsage();
  const report = await runSeed(seed, options);
  const again = twice ? (await runSeed(seed, options)).eventHash : undefined;
  const { user, system } = process.cpuUsage(before);
  return { report, cpuMs: (user + system) / 1000, again };
}

// A bug in the simulator ends the process, and its parent reports the seed.
process.on('message', (task: SimTask) => {
  void perform(task).then((answer) => process.send?.(answer));
});
