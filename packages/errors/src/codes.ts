/** Why a peer is not participating in its cluster, as listed in another peer's error. */
export interface PeerTrouble {
  readonly name: string;
  /** The address that is dialed. */
  readonly url: string;
  /** A machine-readable cause. `docs/errors.md` lists the values. */
  readonly reason: string;
  /** The cause and its remedy, in one sentence. */
  readonly message: string;
}

/** Every {@link CoterieError} code, with its extra fields. `docs/errors.md` describes the codes and reasons. */
export interface ErrorFields {
  /** `issues` lists the schema violations of a configuration. */
  ERR_INVALID_ARGUMENT: {
    readonly argument: string;
    readonly reason?: 'no-shared-peer';
    /** The line of an imported file. */
    readonly line?: number;
    readonly issues?: readonly { readonly path: readonly string[]; readonly message: string }[];
  };
  /** `problems` lists the known reasons why peers are not participating. */
  ERR_NO_LEADER: {
    readonly lagEntries?: number;
    readonly reason?: 'no-shared-peer';
    readonly problems?: readonly PeerTrouble[];
  };
  ERR_TIMEOUT: { readonly lagEntries?: number; readonly reason?: 'stalled' };
  ERR_ABORTED: object;
  ERR_CLOSED: object;
  ERR_COMPACTED: { readonly compactRevision: number };
  ERR_FUTURE_REVISION: { readonly revision: number };
  ERR_LEASE_NOT_FOUND: object;
  ERR_LEASE_EXISTS: object;
  ERR_TOO_LARGE: { readonly limit: number };
  ERR_TOO_MANY_OPS: { readonly limit: number };
  ERR_DUPLICATE_KEY: object;
  ERR_NOT_A_NUMBER: object;
  ERR_DECODING: { readonly key: Uint8Array; readonly revision: number };
  ERR_OVERLOADED: { readonly lagEntries?: number; readonly reason?: 'deadline' | 'namespaces-max' };
  /** `limit` is the exceeded quota. It is absent when a disk is full. */
  ERR_NO_SPACE: { readonly limit?: number; readonly reason?: 'file-descriptors' };
  /**
   * With `reason`, no data is damaged: writes are refused because several members were each restored. With
   * `isOnlyCopy`, the peer has stopped because it has no other member to rebuild from.
   */
  ERR_CORRUPT: { readonly reason?: 'second-cluster'; readonly isOnlyCopy?: true };
  ERR_STORAGE: object;
  ERR_FEATURE_LEVEL: { readonly level: number; readonly supported: number };
  ERR_UNAUTHENTICATED: object;
  ERR_PERMISSION: object;
  ERR_PROTOCOL: object;
  ERR_WATCH_OVERFLOW: { readonly revision: number };
  ERR_LOCK_LOST: object;
  ERR_DEGRADED: object;
  ERR_LEADER_LOST: object;
  ERR_DEADLOCK: object;
  /** Configuration conflicts carry the main release's version and the changes that the caller has not seen. */
  ERR_CONFLICT: {
    readonly reason?: 'quorum';
    readonly currentVersion?: number;
    readonly diff?: readonly {
      readonly key: string;
      readonly type: 'added' | 'changed' | 'deleted';
      readonly secret: boolean;
      readonly from?: unknown;
      readonly to?: unknown;
    }[];
  };
  ERR_NO_INSTANCE: object;
  ERR_SESSION_EXPIRED: object;
  ERR_RESULT_GONE: object;
  ERR_REMOVED: object;
  ERR_DATA_DIR_IN_USE: object;
  ERR_DATA_DIR_MISMATCH: object;
  ERR_LISTEN: object;
}

/** The code of a {@link CoterieError}: a member of {@link ErrorFields}. */
export type ErrorCode = keyof ErrorFields;

/**
 * Codes after which the same call may succeed later, when its outcome is known not to be applied.
 *
 * A write whose outcome is `'unknown'` is never retryable, whatever its code: the caller must look first.
 */
export const retryableCodes: ReadonlySet<ErrorCode> = new Set<ErrorCode>([
  'ERR_NO_LEADER',
  'ERR_TIMEOUT',
  'ERR_OVERLOADED',
  'ERR_NO_SPACE',
  'ERR_CONFLICT',
  'ERR_NO_INSTANCE',
]);
