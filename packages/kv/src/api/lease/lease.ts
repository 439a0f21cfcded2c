import { invalid } from '@coterie/errors';
import { integer, kindOf } from '../options/arguments.js';
import type { CallOptions, Closable } from '../options/call-options.js';

/**
 * A time to live (TTL) shared by a set of keys. When the lease expires or is revoked, its keys are deleted in one
 * revision.
 *
 * Leases use log time, which pauses while a cluster of several voters has no leader. Other processes see the
 * lease for at least `ttlMs`. Its holder can rely on it for at most `ttlMs`.
 */
export interface Lease extends Closable {
  readonly id: number;
  readonly ttlMs: number;
  /**
   * Aborts with an `ERR_LEASE_NOT_FOUND` error before other processes can see the lease as expired. This is final.
   * Timers cannot fire while the event loop is blocked, so check `held` after long synchronous work.
   * Once this property is read, the handle stays in memory until it is closed or the lease ends.
   */
  readonly signal: AbortSignal;
  /**
   * Whether the lease is certain to exist. Reads the clock on every access. The TTL counts from when the last
   * acknowledged renewal was sent, minus 10 % for clock drift.
   */
  readonly held: boolean;
  /** How long `held` stays true without another renewal, in ms. 0 if it is false. */
  remainingMs(): number;
  /**
   * Renews the lease now.
   *
   * @throws CoterieError ERR_LEASE_NOT_FOUND if the lease has ended, or may have ended
   */
  renew(opts?: CallOptions): Promise<void>;
  /**
   * Lists the attached keys as strings, limited to the view that created this handle.
   *
   * @throws CoterieError ERR_LEASE_NOT_FOUND, ERR_DECODING
   */
  keys(opts?: CallOptions): Promise<readonly string[]>;
  /**
   * Ends the lease and deletes its keys. Watches report the reason `'revoked'`.
   *
   * @throws CoterieError ERR_LEASE_NOT_FOUND
   */
  revoke(opts?: CallOptions): Promise<void>;
  /**
   * Revokes the lease if this handle created it or keeps it alive. Otherwise only closes the handle. Succeeds if the
   * lease has already ended.
   */
  close(): Promise<void>;
}

/** A lease, as listed by `leases()`. */
export interface LeaseInfo {
  readonly id: number;
  readonly ttlMs: number;
  /** The time until expiry on this replica, in ms. Accurate to within the replica's lag behind the leader. */
  readonly remainingMs: number;
}

/** The lease options of a put. */
export interface LeaseOptions {
  lease?: Lease | number | 'keep' | undefined;
  ttlMs?: number | undefined;
}

/** Options for creating a lease. */
export interface NewLeaseOptions extends CallOptions {
  /**
   * The time to live in ms, at least 100. Automatic renewal runs every third of it, so a slow disk can make a lease of
   * under a second expire.
   */
  ttlMs: number;
  /** A custom id below 2^32, which cannot collide with generated ids. By default, the store generates one. */
  id?: number | undefined;
  /** Renews the lease automatically until it is closed. Default true. */
  keepAlive?: boolean | undefined;
}

/** Options of `attachLease`. */
export interface AttachLeaseOptions extends CallOptions {
  /** Renews the lease automatically from now on. Default false. */
  keepAlive?: boolean | undefined;
}

/** Converts the lease options of a put to plain data. @throws CoterieError ERR_INVALID_ARGUMENT */
export function leaseChoice(opts: LeaseOptions | undefined): { lease?: number | 'keep'; ttlMs?: number } | undefined {
  if (opts === undefined) return undefined;
  const { lease, ttlMs } = opts;
  if (ttlMs !== undefined) {
    if (lease !== undefined) throw invalid('ttlMs', 'cannot be combined with lease: it creates a lease for the key');
    return { ttlMs: integer(ttlMs, 'ttlMs', 1) };
  }
  if (lease === undefined) return undefined;
  if (lease === 'keep') return { lease };
  if (typeof lease === 'number') return { lease: integer(lease, 'lease', 1) };
  // By shape, so that a lease from another copy of this package works too.
  if (typeof lease === 'object' && lease !== null && typeof lease.id === 'number') {
    return { lease: integer(lease.id, 'lease.id', 1) };
  }
  throw invalid('lease', `must be a lease, its id or 'keep', not ${kindOf(lease)}`);
}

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
