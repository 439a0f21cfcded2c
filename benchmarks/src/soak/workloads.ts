import { churnWorkloads } from './churn-workloads.js';
import { dataWorkloads } from './data-workloads.js';
import { nameWorkloads } from './name-workloads.js';
import type { Workload } from './workload.js';

export const workloads: Readonly<Record<string, Workload>> = { ...dataWorkloads, ...nameWorkloads, ...churnWorkloads };

/** Deleted data piles up only in LevelDB's deeper levels, so the window must move by many times its size. */
export const cpuShare = (name: string): number => (name === 'rolling-window' ? 3 : 1);
