import type { Random } from '@coterie/raft';
import type { Page } from '@coterie/store';
import { LeaseTable } from '../lease/lease-table.js';

/** More leases than the old history can have granted after the state was saved. */
const generationGapMin = 2 ** 36;
/** The random part separates two histories that start from the same backup. */
const generationGapSpread = 2 ** 40;

/** Draws the distance between the lease generations of a saved state and those of a history that starts from it. */
export function drawGenerationGap(random: Random): number {
  return generationGapMin + random.nextInt(generationGapSpread);
}

/**
 * The sessions and leases with which a new history starts from a saved state. Clients of the old history may still be
 * running, and their calls must have no effect even before they detect the change.
 *
 * No session survives: its sequence numbers may be ahead of the saved state. Leases keep their ids, keys and deadlines
 * but get new generations, so an old handle can neither renew nor revoke any lease. Otherwise a client could keep alive
 * a lock entry that it had released after the state was saved.
 */
export function forNewHistory(
  leases: Iterable<Page>,
  generationGap: number,
): { readonly sessions: Uint8Array; readonly leases: LeaseTable } {
  return { sessions: new Uint8Array(0), leases: LeaseTable.shifted(leases, generationGap) };
}
