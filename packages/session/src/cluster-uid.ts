import type { Random } from '@coterie/raft';

/**
 * A bootstrap draws its uid from 1 to 2^47, and a restore or a forced recovery from 2^48 on. The uid carries this fact
 * because every member stores and reports it.
 */
const restoredUidMin = 2 ** 48;
const restoredUidCount = 2 ** 47;

/** Draws the uid of a restored or recovered cluster. */
export function drawRestoredUid(random: Random): number {
  return restoredUidMin + random.nextInt(restoredUidCount);
}

/** Whether a restore or a forced recovery started this cluster. Uids stored up to 0.3.0 lack the mark. */
export function isRestoredUid(uid: number): boolean {
  return uid >= restoredUidMin;
}
