import { isRestoredUid, type MemberReport } from '@coterie/session';

/** Releases up to 0.3.0 mark a restore or a forced recovery only by its default jump of the revision. */
const restoredRevisionMin = 1_000_000_000;

/** What a client knows about its own cluster. */
export interface OwnCluster {
  readonly voters: readonly string[];
  /** Every voter keeps its data in memory. */
  readonly inMemory: boolean;
}

/** Whether the member's cluster was started by a restore or a forced recovery. */
export function isRestored({ history }: MemberReport): boolean {
  return isRestoredUid(history?.uid ?? 0) || (history?.revision ?? 0) >= restoredRevisionMin;
}

/** Whether the member's cluster has taken the place of all these voters, which are then not about to return. */
export function hasAllVoters({ members }: MemberReport, voters: readonly string[]): boolean {
  return voters.length > 0 && voters.every((voter) => members.some(({ name }) => name === voter));
}

/**
 * Whether another cluster can be the successor of the client's own. If not, it is most likely a wiped founder that has
 * bootstrapped again, and the disks of the other members still hold the data. No length of an outage changes that.
 */
export function maySucceed(own: OwnCluster, other: MemberReport): boolean {
  return isRestored(other) || hasAllVoters(other, own.voters) || own.inMemory;
}
