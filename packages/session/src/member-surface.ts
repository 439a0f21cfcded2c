import type { PlainError } from '@coterie/errors';
import type { RawEntry, WriteRequest, WriteResult } from '@coterie/kv/commands';
import {
  kvSurface,
  type CallControl,
  type EngineStream,
  type IterateRequest,
  type KvEngine,
  type PortLimits,
  type Surface,
} from '@coterie/kv';
import type { SubmitRefusal } from '@coterie/raft';
import type { KeptOutcome } from './replica.js';

/** A member as a remote client needs to know it. */
export interface KnownMember {
  readonly name: string;
  /** Where the other members find it. */
  readonly url: string;
}

/** The history that a member belongs to, and its revisions when it reported that. */
export interface HistoryInfo {
  /** Random; a restore, a forced recovery and a bootstrap each draw a new one. */
  readonly uid: number;
  readonly revision: number;
  readonly compactRevision: number;
}

/** How the member at the other end stands, and what it knows of the cluster. */
export interface MemberNews {
  /** Its own name. */
  readonly name: string;
  /** Why it serves nobody, while that is so. */
  readonly state: string;
  /** The leader's name, if one is known. */
  readonly leader?: string;
  readonly members: readonly KnownMember[];
  readonly featureLevel: number;
  /** Null while the peer is not a member. Releases up to 0.2.0 leave it out. */
  readonly history?: HistoryInfo | null;
}

/** What becomes of a session, in the order of the log. */
export type SessionNews =
  /** All there is to know of it at this moment, first and whenever the replica was replaced by a snapshot. */
  | {
      readonly kind: 'state';
      /** Undefined: no session has this nonce (any more). */
      readonly session?: number;
      readonly last: number;
      /** The latest outcomes, the one of `last` at the end. */
      readonly outcomes: readonly KeptOutcome[];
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
    }
  | { readonly kind: 'gap'; readonly session: number; readonly expected: number; readonly refused: number }
  | { readonly kind: 'ended'; readonly session: number }
  /** This command and those behind it were not taken. */
  | { readonly kind: 'refused'; readonly sequence: number; readonly reason: SubmitRefusal }
  /** The member has put a command that does nothing in the place of this one. */
  | { readonly kind: 'forbidden'; readonly session: number; readonly sequence: number; readonly error: PlainError };

/** Entries of one revision. */
export interface IteratePage {
  readonly revision: number;
  readonly entries: readonly RawEntry[];
}

/**
 * What a member does for remote clients: the reads of a `KvEngine`, and a session instead of its writes, so that a
 * write which was lost with one member goes on through another.
 */
export interface MemberEngine extends Omit<KvEngine, 'write' | 'iterate'> {
  /** The present state first, then the latest after each change. */
  news(request: null): EngineStream<MemberNews>;
  /** Follows the session that was opened with this nonce, and those that are opened through this connection. */
  session(request: { readonly nonce?: string }): EngineStream<SessionNews>;
  /** Hands commands of this client's sessions to whoever leads. What becomes of them is news of the session. */
  submit(request: { readonly commands: readonly Uint8Array[] }): void;
  /** As `recall` of a `SessionReplica`. */
  recall(
    request: { readonly request: WriteRequest; readonly kept: WriteResult },
    control: CallControl,
  ): Promise<WriteResult>;
  /** Resolves when what was compacted is gone from the disk of this member. */
  deleteCompacted(request: { readonly revision: number }, control: CallControl): Promise<null>;
  iterate(request: IterateRequest): EngineStream<IteratePage>;
  /** What `peer.status()` says there. */
  status(request: null, control: CallControl): Promise<Readonly<Record<string, unknown>>>;
}

/** What one client may have open at a member. */
export const memberPortLimits: PortLimits = { portCalls: 16_384, portStreams: 16_384 };

const { get, range, lease, leases, watch } = kvSurface;

/** How the calls of a {@link MemberEngine} cross a connection. */
export const memberSurface: Surface<MemberEngine> = {
  ...{ get, range, lease, leases, watch },
  news: 'stream',
  session: 'stream',
  submit: 'notice',
  recall: 'read',
  deleteCompacted: 'read',
  iterate: 'stream',
  status: 'read',
};
