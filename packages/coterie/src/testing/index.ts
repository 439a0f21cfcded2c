/**
 * A deterministic simulator: clusters of real peers on simulated disks, networks and clocks, with one seed per run.
 *
 * @packageDocumentation
 * @module coterie/testing
 * @example
 * ```ts
 * import { runSeed } from 'coterie/testing';
 *
 * const report = await runSeed(1, { simulatedMs: 5000 });
 * console.log(report.problems, report.eventHash);
 * ```
 */
export { runSeed, type SimReport } from '@coterie/simulator';
export type { MembershipParameters, SimOptions, SimParameters } from '@coterie/simulator';
