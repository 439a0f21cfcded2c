import { invalid } from '@coterie/errors';

const KiB = 1024;
const MiB = 1024 * KiB;
const GiB = 1024 * MiB;

/** Revisions stay far below the largest safe integer, however often a restore or a recovery raises them. */
export const revisionMax = 2 ** 52;

/**
 * Limits that apply enforces. They are part of the replicated state machine, equal on every member by
 * construction, and never configuration: two members with different ones would diverge. `docs/reference/limits.md`
 * explains each.
 */
export const replicatedLimits = {
  /** Bytes of one key. */
  keyBytes: 4 * KiB,
  /** Bytes of one value: 1 MiB minus the space for the key and the headers of the command and the entry. */
  valueBytes: 1 * MiB - 16 * KiB,
  /** Bytes of one encoded command; an entry of 1 MiB always holds one. */
  commandBytes: 1 * MiB - 4 * KiB,
  /** Compares of a txn, and operations of each branch. A nested txn gets what its parent has not used. */
  txnOps: 128,
  /** The nesting depth of txns, including the outermost. */
  txnDepth: 8,
  /** Keys that one revision changes. */
  changesPerRevision: 10_000,
  /** Bytes of keys and values, old and new, that one revision changes. */
  revisionBytes: 64 * MiB,
  /** Keys that one compare, delete or range of a txn reads. */
  txnRangeEntries: 10_000,
  /** Bytes of entries that one command returns. */
  resultBytes: 16 * MiB,
  /** Bytes in the ranges of one command, and of one log entry, from feature level 7. Most values count an eighth. */
  scanBytes: 16 * MiB,
  /** Keys that the ranges of one command visit, its own puts included, from feature level 8. */
  scanKeys: 65_536,
  /** Deletes of one log entry, beyond which a command of it that reads a range is refused and sent again. */
  deletesPerEntry: 10_000,
  /** Sessions of the cluster. */
  sessions: 16_384,
  /** Results that one session stores, which also limits its pending operations. */
  openOperations: 4_096,
  /** Bytes of results that one session keeps. */
  sessionResultBytes: 1 * MiB,
  /** Leases of the cluster. Below the feature level `expiry`, each key with a TTL counts as one. */
  leases: 100_000,
  /** Keys with a TTL. */
  ttlKeys: 1_500_000,
  /** Bytes of all keys with a lease or a TTL, without their values. Every checkpoint lists these keys. */
  ttlKeyBytes: 256 * MiB,
  /** Keys of one lease, which are deleted in one revision. `revisionBytes` limits their size for the same reason. */
  leaseKeys: 10_000,
  /** Jobs that one operation claims. A lease with jobs may have only half of `leaseKeys` and `revisionBytes`. */
  claimedJobs: 1_000,
  /** Ranges that a revocation may list as those in which the lease's keys must be. */
  leaseRanges: 1_000,
  /** The shortest and the longest time to live. */
  leaseTtlMsMin: 100,
  leaseTtlMsMax: 9_000_000_000_000,
  /** Leases that one command renews. */
  renewalsPerCommand: 2_048,
  /** Leases that one expiry command ends. */
  expiriesPerEntry: 128,
  /** Keys that ending leases delete in one entry. Further leases end in a later entry. */
  leaseDeletesPerEntry: 1_000,
  /** Log time without contact after which a session may be ended. */
  sessionTtlMs: 600_000,
  /** Log time without contact after which a session may be evicted from a full session table. */
  sessionSilentMs: 300_000,
  /** Live bytes of the whole store while no quota of it is set. */
  quotaBytes: 2 * GiB,
  /** Quotas of prefixes. */
  quotas: 64,
  /** Keys that one entry counts for a new quota. */
  quotaCountEntries: 1_000,
  /** Members that a raise of the feature level may name. */
  levelMembers: 1_000,
} as const;

/**
 * Per-process limits. Any can be lowered. Those that are also in `replicatedLimits` cannot be raised above that value.
 */
export interface MvccLimits {
  readonly keyBytes: number;
  readonly valueBytes: number;
  readonly commandBytes: number;
  readonly txnOps: number;
  readonly txnDepth: number;
  /** Pending operations of this process. */
  readonly openOperations: number;
  /** The total size of their commands, in bytes. */
  readonly openBytes: number;
  /** Writes of this process that are waiting for capacity. */
  readonly waitingWrites: number;
  /** The total size of their keys and values, in bytes. */
  readonly waitingBytes: number;
  /** Entries returned by a `range` without `limit`. */
  readonly rangeEntries: number;
  /** Bytes of entries returned by one `range`. */
  readonly rangeBytes: number;
  /** Open watches of this process. */
  readonly watches: number;
  /** Ranges of one watch. */
  readonly watchRanges: number;
  /** Bytes that one watch buffers for a slow consumer. */
  readonly watchBytes: number;
  /** Steps of watch delivery (about a microsecond each) before yielding to the event loop. */
  readonly watchSteps: number;
  /** Revisions without an event after which a watch with `progress` gets a progress batch. */
  readonly progressRevisions: number;
  /** Reads that wait for a revision. */
  readonly revisionWaiters: number;
  /** Idle `iterate` reads that keep their state between `next()` calls. */
  readonly iterators: number;
}

/** The default limits. */
export const defaultLimits: MvccLimits = {
  keyBytes: replicatedLimits.keyBytes,
  valueBytes: replicatedLimits.valueBytes,
  commandBytes: replicatedLimits.commandBytes,
  txnOps: replicatedLimits.txnOps,
  txnDepth: replicatedLimits.txnDepth,
  openOperations: replicatedLimits.openOperations,
  openBytes: 64 * MiB,
  waitingWrites: 1_000_000,
  waitingBytes: 512 * MiB,
  rangeEntries: 10_000,
  rangeBytes: 64 * MiB,
  watches: 100_000,
  watchRanges: 128,
  watchBytes: 4 * MiB,
  watchSteps: 256,
  progressRevisions: 1_000,
  revisionWaiters: 10_000,
  iterators: 1_000,
};

const capped: ReadonlySet<string> = new Set(Object.keys(replicatedLimits));

/**
 * Merges the caller's limits with the defaults.
 *
 * @throws CoterieError ERR_INVALID_ARGUMENT for a value that is not a positive integer or exceeds the cluster's limit
 */
export function resolveLimits(overrides: { readonly [K in keyof MvccLimits]?: number | undefined } = {}): MvccLimits {
  const limits: Record<string, number> = { ...defaultLimits };
  for (const name of Object.keys(defaultLimits) as (keyof MvccLimits)[]) {
    const value = overrides[name];
    if (value === undefined) continue;
    const top = capped.has(name) ? defaultLimits[name] : Number.MAX_SAFE_INTEGER;
    if (!Number.isSafeInteger(value) || value < 1 || value > top) {
      throw invalid(`limits.${name}`, `must be an integer from 1 to ${top}, not ${String(value)}`);
    }
    limits[name] = value;
  }
  return limits as unknown as MvccLimits;
}
