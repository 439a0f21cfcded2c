import type { Capacities } from './draw-capacities.js';

/** Whether a process is promised its calls and leases: its machine and the quorum's reach the minimum. */
export function keepsUp({ minority, outage }: Capacities, at: number): boolean {
  return !(minority?.includes(at) ?? outage !== undefined);
}
