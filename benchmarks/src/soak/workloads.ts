import { churnWorkloads } from './churn-workloads.js';
import { dataWorkloads } from './data-workloads.js';
import { nameWorkloads } from './name-workloads.js';
import type { Workload } from './workload.js';

export const workloads: Readonly<Record<string, Workload>> = { ...dataWorkloads, ...nameWorkloads, ...churnWorkloads };
