import type { Lease } from './lease.js';

/**
 * The log time in ms between a lease's creation or last renewal and the `attachLease` that returned this handle. For a
 * key with `ttlMs`, this is the key's age, measured without comparing the clocks of processes.
 *
 * @returns 0 for a handle that does not report it
 */
export function leaseAgeMs(lease: Lease): number {
  // By shape, so that a handle from another copy of this package works too.
  return (lease as Lease & { readonly ageMs?: number }).ageMs ?? 0;
}
