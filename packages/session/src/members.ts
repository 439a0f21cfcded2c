import type { CallOptions } from '@coterie/kv';

/** A member as this peer sees it. */
export interface MemberInfo {
  readonly name: string;
  /** The address that this peer dials. An address in `cluster.peers` overrides the one that the member joined with. */
  readonly url: string;
  readonly voter: boolean;
  /** A learner receives all data, but does not vote. Always set by a peer. */
  readonly role?: 'leader' | 'voter' | 'learner';
  /**
   * On the leader: the member responded within the last election timeout. On other peers: it was seen since this peer
   * opened, and no problem was detected since. A learner reports the leader's view of the other learners.
   */
  readonly healthy: boolean;
  /** The highest log index known to be replicated on the member. Set on the leader only. */
  readonly matchIndex?: number;
  /**
   * The number of committed entries that the member lacks, according to the leader. `members.list()` asks the leader
   * for it. Absent without a leader.
   */
  readonly lag?: number;
  /** The member's `zone` option. */
  readonly zone?: string;
  /** Present from the moment a member is added until it has caught up for the first time. */
  readonly joining?: true;
}

/** A membership change as it crosses the engine boundary. See {@link Members}. */
export type MemberChange =
  | { readonly kind: 'add'; readonly name: string; readonly url: string; readonly learner?: boolean }
  | { readonly kind: 'promote' | 'demote' | 'remove'; readonly name: string }
  /** The first step of `leave()`. This demotion ends if the member returns instead of being removed. */
  | { readonly kind: 'demote'; readonly name: string; readonly leaving: true }
  /** etcd's `MemberPromote`. As in etcd, the only voter needs no `cluster.join` for it. */
  | { readonly kind: 'promote'; readonly name: string; readonly etcd: true }
  | { readonly kind: 'update'; readonly name: string; readonly url: string };

/**
 * The members of the cluster. See `docs/operations/membership.md`.
 *
 * A change can be requested on any member, and resolves once that member has applied it. Every change is idempotent, so
 * it is safe to retry after a timeout. All changes can reject with `ERR_FEATURE_LEVEL` (a member's build is too old),
 * `ERR_NO_LEADER` and `ERR_TIMEOUT`.
 */
export interface Members {
  /** Lists the members with their role, health and lag. It also works without a leader, once this member has joined. */
  list(opts?: CallOptions): Promise<readonly MemberInfo[]>;
  /**
   * Adds a member before its process starts with `cluster.join`. It is a learner until it has caught up, and stays one
   * with `learner: true`. A process that has the cluster secret can join without this call.
   *
   * @throws CoterieError ERR_INVALID_ARGUMENT for an invalid name or address; ERR_CONFLICT if another member has the
   *   name or the address, or the cluster has 64 members
   */
  add(name: string, url: string, opts?: CallOptions & { learner?: boolean | undefined }): Promise<void>;
  /**
   * Makes a learner a voter.
   *
   * @throws CoterieError ERR_INVALID_ARGUMENT for an unknown name; ERR_CONFLICT if the learner is down or lags, or the
   *   cluster has 9 voters
   */
  promote(name: string, opts?: CallOptions): Promise<void>;
  /**
   * Makes a voter a learner, until it is promoted with {@link promote}.
   *
   * @throws CoterieError ERR_INVALID_ARGUMENT for an unknown name; ERR_CONFLICT if the cluster would lose its quorum
   */
  demote(name: string, opts?: CallOptions): Promise<void>;
  /**
   * Removes a member permanently: its calls reject with `ERR_REMOVED`, also after a restart. Removing a name that is
   * not a member succeeds.
   *
   * @throws CoterieError ERR_CONFLICT if the cluster would lose its quorum
   */
  remove(name: string, opts?: CallOptions): Promise<void>;
  /**
   * Changes the address at which the other members dial a member.
   *
   * @throws CoterieError ERR_INVALID_ARGUMENT for an unknown name or an invalid address; ERR_CONFLICT if another member
   *   has the address, or the cluster would lose its quorum until the member has moved
   */
  update(name: string, changes: { readonly url: string }, opts?: CallOptions): Promise<void>;
}
