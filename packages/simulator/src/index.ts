/**
 * A deterministic simulator: clusters of real peers on simulated disks, networks and clocks, with one seed per run.
 *
 * @packageDocumentation
 * @example
 * ```ts
 * import { runSeed } from '@coterie/simulator';
 *
 * const report = await runSeed(1, { simulatedMs: 5000 });
 * console.log(report.problems, report.eventHash);
 * ```
 */
export { runSeed, type SimReport } from './sim-run.js';
export type { SimOptions, SimParameters } from './sim-swarm.js';
export { drainMicrotasks } from './system-drain.js';
export { through } from './through.js';
