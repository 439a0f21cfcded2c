import type { PlainError } from '@coterie/errors';
import {
  kvSurface,
  type CallControl,
  type EngineStream,
  type KvEngine,
  type Surface,
  type TracedCommit,
} from '@coterie/kv';
import type { BackupChunk } from '@coterie/mvcc';
import type { BackupRequest } from '@coterie/mvcc/parts';
import type { LinkFaultReason } from '@coterie/raft';
import type { StoreStatistics } from '@coterie/store';
import type { PeerMetrics } from './metrics.js';
import type { MemberChange, MemberInfo } from '@coterie/session';

export type { MemberInfo };

/** A member's Raft role. */
export type PeerRole = 'leader' | 'follower' | 'candidate' | 'learner';

/**
 * A peer's lifecycle state. In `no-quorum`, the peer has lost its leader. In `rebuilding`, its stored state was damaged
 * or had diverged, and it serves again once it has copied another member's.
 */
export type PeerState = 'starting' | 'ready' | 'no-quorum' | 'rebuilding' | 'removed' | 'failed' | 'closed';

/**
 * Why a peer is not participating: a {@link LinkFaultReason}, or one of the following.
 *
 * - `other-founding`: it belongs to a separately bootstrapped, restored or recovered cluster with the same id.
 * - `wiped`: it returned with a new data directory, and there is no leader to admit it.
 * - `rolled-back`: its data directory is older than what it acknowledged, or has different committed entries.
 * - `no-join`: it bootstrapped the cluster alone, and would bootstrap another one if it lost its disk.
 * - `unreachable`: messages to it are lost, and the transport reports no cause.
 * - `discovery`: what DNS or the discovery service is waiting for. `name` is then the DNS name, the token or a URL.
 */
export type ProblemReason =
  LinkFaultReason | 'other-founding' | 'wiped' | 'rolled-back' | 'no-join' | 'unreachable' | 'discovery';

/** Why a listed peer is not participating, as far as the local peer knows. */
export interface PeerProblem {
  readonly name: string;
  /** The address that is dialed. */
  readonly url: string;
  readonly reason: ProblemReason;
  /** The cause and its remedy, in one sentence. */
  readonly message: string;
}

/** A quota on the live bytes of the keys under `prefix`. An empty prefix covers the whole store. */
export interface QuotaInfo {
  readonly prefix: string;
  /** The limit in bytes. The latest version of each key counts with its key, its value and 64 bytes of metadata. */
  readonly bytes: number;
  /** The bytes in use. While `counting`, this covers only the keys counted so far. */
  readonly used: number;
  /** True while existing keys are being counted. The quota is not enforced until then. */
  readonly counting: boolean;
}

/** A peer's status. Indexes and the revision may be one heartbeat old. */
export interface PeerStatus {
  readonly name: string;
  readonly state: PeerState;
  readonly role: PeerRole;
  /** The leader's name, if one is known. */
  readonly leader?: string;
  readonly term: number;
  readonly commitIndex: number;
  readonly appliedIndex: number;
  readonly revision: number;
  readonly members: readonly MemberInfo[];
  /**
   * Why peers in `cluster.peers` are not participating, one entry per peer. Also reported before the cluster has
   * formed. Absent if no problem is known.
   */
  readonly problems?: readonly PeerProblem[];
  /** The cluster's active feature level. 0 until this peer is a member. */
  readonly featureLevel: number;
  /** The store-wide quota, followed by the prefix quotas. */
  readonly quotas: readonly QuotaInfo[];
  /**
   * Present while this peer lags far behind, for example after downtime. `entries` is the number of committed entries
   * left to apply. Its linearizable reads and writes wait until it has caught up.
   */
  readonly catchingUp?: { readonly entries: number };
  /** Present while the state is `rebuilding`. */
  readonly rebuild?: RebuildStatus;
  /**
   * Present when writes are refused because members have diverged and no majority agrees
   * (`docs/operations/integrity.md`), or because several members were each restored from a backup
   * (`docs/operations/backup.md`). In the second case, `fields.reason` is `'second-cluster'`.
   */
  readonly doubt?: PlainError;
  /**
   * Present while a full disk prevents a checkpoint or a new log segment. The peer retries. See
   * `docs/reference/limits.md`.
   */
  readonly noSpace?: PlainError;
  /** True if the engine runs in a worker thread (the option `thread`). Absent otherwise. */
  readonly thread?: boolean;
}

/** The progress of a rebuild from another member. */
export interface RebuildStatus {
  readonly reason: PlainError;
  /** How many times the other members were asked for their state. The peer fails after 40 attempts. */
  readonly attempts: number;
}

/** Internal metrics of one peer, for tests, benchmarks and support. */
export interface PeerDiagnostics {
  /**
   * Random, and drawn when the data directory is created. It tells a restarted member from a replaced one. Undefined
   * while the host of a shared peer runs release 0.9.0.
   */
  readonly incarnation?: string | undefined;
  /** A hash chain over all applied entries. It is equal on all members at the same index. */
  readonly stateHash: {
    readonly index: number;
    readonly revision: number;
    readonly chain: number;
    /** A checksum of all live records. */
    readonly content: number;
  };
  /** Completed scrubs (checks of all stored data) since the peer opened. */
  readonly scrubRounds: number;
  /** Syncs of the write-ahead log since the peer opened. */
  readonly walSyncs: number;
  /** Bytes appended to the write-ahead log that are not durable yet. */
  readonly walBacklogBytes: number;
  /** Writes from this process whose outcome is not known yet. */
  readonly openWrites: number;
  readonly compactRevision: number;
  /** The store's disk activity since the peer opened. */
  readonly store: StoreStatistics;
}

/** Why an engine stopped serving. */
export interface StopReason {
  readonly reason: 'closed' | 'left' | 'removed' | 'failed';
  readonly error?: PlainError;
}

/**
 * The calls that a peer's handle makes on its engine. Only plain data crosses this boundary and every call is
 * asynchronous, so the engine can run in another thread.
 */
export interface Engine extends Required<KvEngine> {
  /**
   * Resolves once a leader is known and everything committed before the call is applied locally.
   * @throws ERR_NO_LEADER, ERR_ABORTED, …
   */
  ready(request: null, control: CallControl): Promise<PeerStatus>;
  members(request: null, control: CallControl): Promise<readonly MemberInfo[]>;
  /** Resolves once this peer has applied the change. It validates the request, which may come from a remote client. */
  changeMembers(request: MemberChange, control: CallControl): Promise<null>;
  /** Ends this peer's session and removes it from the cluster. The engine then stops with the reason `left`. */
  leave(request: null, control: CallControl): Promise<null>;
  /**
   * Transfers leadership to the member named `to`, by default the most up-to-date voter. Resolves once another member
   * leads. Rejects with ERR_NO_LEADER, ERR_INVALID_ARGUMENT or ERR_TIMEOUT.
   */
  transferLeadership(request: { readonly to?: string }, control: CallControl): Promise<null>;
  /** Streams a backup, taken once this peer meets the requested consistency. */
  backup(request: BackupRequest): EngineStream<BackupChunk>;
  /** A linearizable read of the quotas. */
  quotas(request: null, control: CallControl): Promise<readonly QuotaInfo[]>;
  diagnostics(request: null, control: CallControl): Promise<PeerDiagnostics>;
  /** Answers in every state, without waiting for other members. */
  metrics(request: null, control: CallControl): Promise<PeerMetrics>;
  /** Streams the current status, then the latest one after each change. */
  statuses(request: null): EngineStream<PeerStatus>;
  /** Streams the traced writes that this peer has committed as the leader. It has one reader. */
  tracedCommits(request: null): EngineStream<TracedCommit>;
  /** Settles with the reason when the engine has stopped serving. Never rejects. */
  stopped(request: null, control: CallControl): Promise<StopReason>;
  /** Transfers leadership, then stops. Always resolves within `closeTimeoutMs`. Idempotent. */
  close(request: null, control: CallControl): Promise<null>;
}

/** How the calls of an {@link Engine} cross a port. */
export const engineSurface: Surface<Engine> = {
  ...kvSurface,
  ready: 'read',
  members: 'read',
  changeMembers: 'write',
  leave: 'write',
  transferLeadership: 'write',
  backup: 'stream',
  quotas: 'read',
  diagnostics: 'read',
  metrics: 'read',
  statuses: 'stream',
  tracedCommits: 'stream',
  stopped: 'read',
  close: 'read',
};
