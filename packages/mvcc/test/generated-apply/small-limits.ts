// Import this module first: apply derives constants from the limits when it is loaded.
import { replicatedLimits } from '@coterie/kv/commands';

export type LimitName = keyof typeof replicatedLimits;

/** A refusal names only the value of its limit, so the values that apply reports differ from each other. */
export const smallLimits: Readonly<Record<LimitName, number>> = {
  keyBytes: 96,
  valueBytes: 400,
  commandBytes: 2_500,
  txnOps: 10,
  txnDepth: 3,
  changesPerRevision: 7,
  revisionBytes: 1_400,
  txnRangeEntries: 6,
  resultBytes: 900,
  scanBytes: 16 * 256,
  scanKeys: 16,
  deletesPerEntry: 3,
  sessions: 3,
  openOperations: 4,
  sessionResultBytes: 400,
  leases: 3,
  ttlKeys: 4,
  ttlKeyBytes: 200,
  leaseKeys: 4,
  claimedJobs: 3,
  leaseRanges: 2,
  leaseTtlMsMin: 100,
  leaseTtlMsMax: 5_000,
  renewalsPerCommand: 3,
  expiriesPerEntry: 3,
  leaseDeletesPerEntry: 2,
  sessionTtlMs: 600,
  sessionSilentMs: 300,
  quotaBytes: 3_500,
  quotas: 2,
  quotaCountEntries: 2,
  levelMembers: 2,
};

/** The limits that apply reads. */
export const limits: Record<LimitName, number> = Object.assign(replicatedLimits, smallLimits);
