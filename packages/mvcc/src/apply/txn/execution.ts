import type { BinaryKey, CommandOutcome, KeyRange, LeaseHandle, Refusal } from '@coterie/kv/commands';
import type { KeyedRecord, KeyRecord, RevisionEvents } from '@coterie/store';

/** A lease as a command sees it. */
export interface LeaseUsage {
  readonly generation: number;
  readonly ttlMs: number;
  readonly deadlineMs: number;
  /** It ends when its last key is detached. */
  readonly own: boolean;
  readonly keys: number;
  readonly bytes: number;
}

/** The leases that a command reads. */
export interface LeaseView {
  readonly count: number;
  /** How many of them were created by a put with a TTL. */
  readonly ownCount: number;
  /** The total length of all attached keys. */
  readonly keyBytes: number;
  usage(id: number): LeaseUsage | undefined;
  /** The keys of a lease in order. */
  keysOf(id: number): readonly BinaryKey[];
  /** Whether a key of a lease returns to its queue when the lease ends. */
  isJob(id: number, key: BinaryKey): boolean;
  /**
   * The first generation above `after` and all earlier generations that is also free as an id.
   *
   * @param key the key that will own the lease
   */
  nextGeneration(key: BinaryKey | undefined, after: number): number;
}

/** A lease that a command creates. Generations grow in the order of the grants. */
export interface LeaseGrant extends LeaseHandle {
  readonly ttlMs: number;
  readonly own: boolean;
}

/** An explicit change to leases. Ends apply after the command's key changes, and the others before them. */
export type LeaseChange =
  | { readonly kind: 'grant'; readonly grant: LeaseGrant }
  | { readonly kind: 'renew'; readonly ids: readonly number[] }
  | { readonly kind: 'end'; readonly id: number };

/** The prefetched state that a command reads. */
export interface TxnState {
  readonly revision: number;
  readonly compactRevision: number;
  readonly logTimeMs: number;
  readonly leases: LeaseView;
  /** Default: the first level. */
  readonly featureLevel?: number;
  lookup(key: BinaryKey): KeyRecord | undefined;
  /** The first `limit` live records of a range, in key order. */
  scan(range: KeyRange, limit: number): readonly KeyedRecord[];
  /** Reports the size of entries that a command returns, or finds for a range delete, even if it is then refused. */
  countRead?(bytes: number): void;
  /** Reports keys that a range has visited. @throws Refused once the command has visited more than `scanKeys` */
  countVisits?(keys: number): void;
}

/** The effects of a command. The state is unchanged until the caller commits `change`. */
export interface Execution {
  readonly outcome: CommandOutcome;
  /** The command's revision, or undefined if it changes nothing. */
  readonly change: RevisionEvents | undefined;
  /** The new compact revision. */
  readonly compact?: number;
  readonly leases?: readonly LeaseChange[];
  /** The keys that enqueuing puts and claims write. */
  readonly jobs?: ReadonlySet<BinaryKey> | undefined;
}

/** Aborts the execution of a command. None of it is applied. */
export class Refused extends Error {
  readonly refusal: Refusal;

  constructor(refusal: Refusal) {
    super(refusal.code);
    this.refusal = refusal;
  }
}

export function tooLarge(limit: number): Refused {
  return new Refused({ kind: 'refused', code: 'ERR_TOO_LARGE', limit });
}

export function refuse(refusal: Refusal): Execution {
  return { outcome: refusal, change: undefined };
}
