import type {
  CallControl,
  Consistency,
  EngineStream,
  KvEngine,
  RangeRequest,
  RawBatch,
  RawLease,
  Surface,
  WatchRequest,
} from '@coterie/kv';
import type { RawRange, WriteRequest, WriteResult } from '@coterie/kv/commands';

/** The responding member, and its state when a call completed. */
export interface Position {
  /** The cluster's random uid. A restore or a forced recovery draws a new one. */
  readonly clusterUid: number;
  readonly memberId: number;
  readonly term: number;
  /** The latest applied revision. It may be later than the revision of the call's result. */
  readonly revision: number;
  readonly compactRevision: number;
}

/** `any` accepts whatever state the member has, even while it joins. It suits reports about the member itself. */
export type ReportConsistency = Consistency | 'any';

/** A result, with the position of the member that produced it. */
export interface Positioned<T> {
  readonly result: T;
  readonly position: Position;
}

/** A member, with the addresses at which it serves clients of another protocol. */
export interface RosterMember {
  readonly id: number;
  readonly name: string;
  /** The address that peers dial. */
  readonly url: string;
  readonly voter: boolean;
  /** False for a member that was added, but whose process has not joined yet. */
  readonly started: boolean;
  /** Empty if the member has no gateway. For a member that does not respond, its last known URLs. */
  readonly clientUrls: readonly string[];
  /** Its release, and the size of its keys and values. Unknown unless it answered the poll. */
  readonly version?: string | undefined;
  readonly liveBytes?: number | undefined;
}

/** The members and the Raft state, as the responding member sees them. */
export interface Roster {
  readonly members: readonly RosterMember[];
  /** The leader's id, or 0 if none is known. */
  readonly leader: number;
  readonly commitIndex: number;
  readonly appliedIndex: number;
  /** The size of all current keys and values. */
  readonly liveBytes: number;
}

/** Selects the watches that `requestProgress` marks. */
export interface ProgressRequest {
  readonly watches: readonly number[];
  /** Marks none of them unless all have caught up. */
  readonly all: boolean;
}

/**
 * The calls that a protocol gateway makes on a peer. As with `Engine`, only plain data crosses this boundary and every
 * call is asynchronous. The calls are stateless and are not authorized here: see `GatewayHost`.
 */
export interface GatewayEngine {
  /** Resolves once this member meets the consistency. */
  position(request: { readonly consistency: ReportConsistency }, control: CallControl): Promise<Position>;
  /** The result's `revision` is that of this write, even if it shared a log entry with others. */
  write(request: WriteRequest, control: CallControl): Promise<Positioned<WriteResult>>;
  range(request: RangeRequest, control: CallControl): Promise<Positioned<{ readonly revision: number } & RawRange>>;
  /** Linearizable by default, like `leases`. */
  lease(
    request: { readonly id: number; readonly consistency?: Consistency },
    control: CallControl,
  ): Promise<Positioned<Awaited<ReturnType<KvEngine['lease']>>>>;
  leases(request: { readonly consistency: Consistency } | null): EngineStream<RawLease>;
  /** `id` identifies the watch in `requestProgress`, and must be unique among this peer's open watches. */
  watch(request: WatchRequest & { readonly id: number }): EngineStream<RawBatch>;
  /**
   * Queues a `progress` batch in each of the watches that has caught up, after all events up to the position's revision
   * and before any later one.
   *
   * @returns the watches that received the batch
   */
  requestProgress(request: ProgressRequest, control: CallControl): Promise<Positioned<readonly number[]>>;
  /** With `poll`, first asks the other members for their client URLs. */
  roster(
    request: { readonly consistency: ReportConsistency; readonly poll: boolean },
    control: CallControl,
  ): Promise<Positioned<Roster>>;
  /** Promotes a learner by etcd's rules. */
  promote(request: { readonly name: string }, control: CallControl): Promise<null>;
  /** Replaces the client URLs that this member reports. */
  advertise(request: { readonly urls: readonly string[] }, control: CallControl): Promise<null>;
}

/** How the calls of a {@link GatewayEngine} cross a port. */
export const gatewaySurface: Surface<GatewayEngine> = {
  position: 'read',
  write: 'write',
  range: 'read',
  lease: 'read',
  leases: 'stream',
  watch: 'stream',
  requestProgress: 'read',
  roster: 'read',
  promote: 'write',
  advertise: 'read',
};
