// Clients and members of all releases run together, so each side must expect the other to lack these additions.
//
// 0.3.0:
// - In `news`, whether each member votes, and the cluster uid, which reveals a replaced cluster.
// - `members`, `changeMembers` and `transferLeadership`. With an older member, a client reads the list from `status`,
//   and rejects the other two with ERR_FEATURE_LEVEL.
// - The `backup` stream, which carries a backup file, about 1 MiB per request.
//
// 0.4.0:
// - A uid of at least 2^48 after a restore or forced recovery. A bootstrap stays below that.
// - In `news`: `capabilities`, `history.inMemory`, `refusal` and `outsiders`. Without a data directory, a peer's
//   incarnation ends in `-memory`.
// - The member's `revision` in a session event with a refusal. A client also reads it from a new `news` stream every
//   second.
// - `progress` batches by time and after a compaction, and `iterate` at an applied revision without a quorum.
//
// 0.5.0:
// - In `news`: `noSpace`, and the status's `problems` while there is no leader.
// - On a shared peer's local socket: `ready`, `quotas`, `writeQuota`, `diagnostics`, `statuses` and `backupChunks`. An
//   older host answers them with ERR_PROTOCOL.
//
// 0.6.0:
// - On a shared peer's local socket: `reportRecipes`.
//
// 0.7.0:
// - In `news`: `lags`.
//
// 0.9.0:
// - `channelFeed`, `channelSend` and `subscribers`, with the capability `channels`.
//
// `getMany` and `ttl` need no capability. They are the fields `keys` and `ttl` of `range`. A member that ignores them
// omits `byKeys` or `remainingMs`, and the client falls back to other calls.
import type { PeerTrouble, PlainError } from '@coterie/errors';
import type { RawEntry, WriteRequest, WriteResult } from '@coterie/kv/commands';
import {
  kvSurface,
  type CallControl,
  type Consistency,
  type EngineStream,
  type IterateRequest,
  type KvEngine,
  type PortLimits,
  type Surface,
} from '@coterie/kv';
import type { SubmitRefusal } from '@coterie/raft';
import type { ManagementEngine } from './member-calls.js';
import type { KeptOutcome } from './replica.js';

/** A member, as a remote client sees it. */
export interface KnownMember {
  readonly name: string;
  /** The address at which other members reach it. */
  readonly url: string;
  /** False for a learner. Releases up to 0.2.0 leave it out. */
  readonly voter?: boolean;
}

/** The history that a member belongs to, and its revisions when it reported that. */
export interface HistoryInfo {
  /** Random; a restore, a forced recovery and a bootstrap each draw a new one. */
  readonly uid: number;
  readonly revision: number;
  readonly compactRevision: number;
  /** Set if no voter has a data directory. Releases up to 0.3.0 leave it out. */
  readonly inMemory?: true;
}

/** The status of the connected member, and its view of the cluster. */
export interface MemberReport {
  /** The member's name. */
  readonly name: string;
  /** The peer's state, which explains why it does not serve calls. */
  readonly state: string;
  /** The leader's name, if one is known. */
  readonly leader?: string;
  readonly members: readonly KnownMember[];
  readonly featureLevel: number;
  /** Null while the peer is not a member. Releases up to 0.2.0 leave it out. */
  readonly history?: HistoryInfo | null;
  /** Why the member refuses all writes, or has stopped as the only copy. Releases up to 0.3.0 leave it out. */
  readonly refusal?: PlainError;
  /** The names of the peers that belong to another cluster with the same id. Releases up to 0.3.0 leave it out. */
  readonly outsiders?: readonly string[];
  /** The names in the member's {@link memberCapabilities}. Releases up to 0.3.0 leave it out. */
  readonly capabilities?: readonly string[];
  /** What its disk has no space for. Releases up to 0.4.0 leave it out. */
  readonly noSpace?: string;
  /** Why the member may have no leader. Releases up to 0.4.0 leave it out. */
  readonly problems?: readonly PeerTrouble[];
  /** Whether it is far behind the leader. Releases up to 0.6.0 leave it out. */
  readonly lags?: boolean;
}

/**
 * The optional calls and guarantees that members announce to clients, each with the release that introduced it. With
 * `completeReads`, an iteration or a history that the member's shutdown interrupts fails instead of ending.
 */
export const memberCapabilities = {
  history: '0.4.0',
  metrics: '0.4.0',
  completeReads: '0.5.0',
  channels: '0.9.0',
} as const;

/** The events of a session, in log order. */
export type SessionEvent =
  /** The session's full state. It is sent first, and after each snapshot install. */
  | {
      readonly kind: 'state';
      /** Undefined if no session has this nonce. */
      readonly session?: number;
      readonly last: number;
      /** The latest outcomes, ending with that of `last`. */
      readonly outcomes: readonly KeptOutcome[];
      /** As in `settled`, if any outcome is a refusal. */
      readonly revision?: number;
    }
  | {
      readonly kind: 'opened';
      readonly nonce: string;
      readonly session?: number;
      readonly last: number;
      readonly full: boolean;
    }
  | {
      readonly kind: 'settled';
      readonly session: number;
      readonly sequence: number;
      readonly outcome: KeptOutcome;
      /** The member's revision, if the outcome is a refusal, which has none. Releases up to 0.3.0 leave it out. */
      readonly revision?: number;
    }
  | { readonly kind: 'gap'; readonly session: number; readonly expected: number; readonly refused: number }
  | { readonly kind: 'ended'; readonly session: number }
  /** This command and the later ones were not accepted. */
  | { readonly kind: 'refused'; readonly sequence: number; readonly reason: SubmitRefusal }
  /** The member has replaced this command with a no-op. */
  | { readonly kind: 'forbidden'; readonly session: number; readonly sequence: number; readonly error: PlainError };

/** Entries of one revision. */
export interface IteratePage {
  readonly revision: number;
  readonly entries: readonly RawEntry[];
}

/**
 * What a member serves to remote clients: the reads of a `KvEngine`, and a session for writes. The session lets a write
 * that was lost with one member continue through another.
 */
export interface MemberEngine extends Omit<KvEngine, 'write' | 'iterate'>, Partial<ManagementEngine> {
  /** Streams the current status, then the latest one after each change. */
  news(request: null): EngineStream<MemberReport>;
  /** Follows the session with this nonce, and those that are opened through this connection. */
  session(request: { readonly nonce?: string }): EngineStream<SessionEvent>;
  /**
   * Sends this client's commands to the leader. Their outcomes arrive on the `session` stream. `traces` has a
   * `WriteTrace` or null for each command; releases up to 0.2.0 ignore it.
   */
  submit(request: { readonly commands: readonly Uint8Array[]; readonly traces?: unknown }): void;
  /** Reconstructs a write's result from history. See `SessionReplica.recall`. */
  recall(
    request: { readonly request: WriteRequest; readonly kept: WriteResult },
    control: CallControl,
  ): Promise<WriteResult>;
  /** Resolves when the compacted history is deleted from this member's disk. */
  deleteCompacted(request: { readonly revision: number }, control: CallControl): Promise<null>;
  iterate(request: IterateRequest): EngineStream<IteratePage>;
  /** The bytes of a backup. Optional, because members serve it only from 0.3.0 on. */
  backup?(request: { readonly consistency: Consistency }): EngineStream<Uint8Array>;
  /** The member's `peer.metrics()`, with those of recipes only on a shared peer. Members serve it from 0.4.0 on. */
  metrics?(request: null, control: CallControl): Promise<object>;
  /** The member's `peer.status()`. */
  status(request: null, control: CallControl): Promise<Readonly<Record<string, unknown>>>;
}

/** The limits on one client's open calls and streams. */
export const memberPortLimits: PortLimits = { portCalls: 16_384, portStreams: 16_384 };

// A client writes through its session.
const { write: _write, ...reads } = kvSurface;

/** How the calls of a {@link MemberEngine} cross a connection. */
export const memberSurface: Surface<MemberEngine> = {
  ...reads,
  news: 'stream',
  session: 'stream',
  submit: 'notice',
  recall: 'read',
  deleteCompacted: 'read',
  backup: 'stream',
  status: 'read',
  metrics: 'read',
  members: 'read',
  changeMembers: 'write',
  transferLeadership: 'write',
};
