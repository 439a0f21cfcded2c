// Clients and members of 0.9.0 run beside this release, so each side must keep sending what that release reads.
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
  /** False for a learner. */
  readonly voter: boolean;
}

/** The history that a member belongs to, and its revisions when it reported that. */
export interface HistoryInfo {
  /** Random; a restore, a forced recovery and a bootstrap each draw a new one. */
  readonly uid: number;
  readonly revision: number;
  readonly compactRevision: number;
  /** Set if no voter has a data directory. */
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
  /** Null while the peer is not a member. */
  readonly history: HistoryInfo | null;
  /** Why the member refuses all writes, or has stopped as the only copy. */
  readonly refusal?: PlainError;
  /** The names of the peers that belong to another cluster with the same id. */
  readonly outsiders?: readonly string[];
  /** The names in the member's {@link memberCapabilities}. Missing only from members that a client refuses. */
  readonly capabilities?: readonly string[];
  /** What its disk has no space for. */
  readonly noSpace?: string;
  /** Why the member may have no leader. */
  readonly problems?: readonly PeerTrouble[];
  /** Whether it is far behind the leader. */
  readonly lags?: boolean;
}

/**
 * What members announce to clients. A client refuses a member without `channels`, which came with 0.9.0. Clients of
 * 0.9.0 also look for the other names.
 */
export const memberCapabilities: readonly string[] = ['history', 'metrics', 'completeReads', 'channels'];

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
      /** The member's revision, if the outcome is a refusal, which has none. */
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
export interface MemberEngine extends Required<Omit<KvEngine, 'write' | 'iterate'>>, ManagementEngine {
  /** Streams the current status, then the latest one after each change. */
  news(request: null): EngineStream<MemberReport>;
  /** Follows the session with this nonce, and those that are opened through this connection. */
  session(request: { readonly nonce?: string }): EngineStream<SessionEvent>;
  /**
   * Sends this client's commands to the leader. Their outcomes arrive on the `session` stream. `traces` has a
   * `WriteTrace` or null for each command.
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
  /** The bytes of a backup. */
  backup(request: { readonly consistency: Consistency }): EngineStream<Uint8Array>;
  /** The member's `peer.metrics()`, with those of recipes only on a shared peer. */
  metrics(request: null, control: CallControl): Promise<object>;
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
