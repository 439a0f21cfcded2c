import type { PlainError } from '@coterie/errors';
import type { BinaryKey, KeyRange } from '../command/binary-key.js';
import type { RawEntry, RawRange, WriteRequest, WriteResult } from '../command/operation.js';

/**
 * The boundary between the application's handle and the engine that runs its calls.
 *
 * Only structured-cloneable data crosses it and no call answers synchronously, so that the engine can live in this
 * thread or in another one. The signal of a call does not cross: a port turns it into a cancel message.
 */
export interface CallControl {
  /** Default: the engine's requestTimeoutMs. 0 means no timeout. */
  readonly timeoutMs?: number | undefined;
  readonly signal?: AbortSignal | undefined;
}

/** A pull-based stream. Only requested items are in flight, so nothing piles up for a slow consumer. */
export interface EngineStream<T> {
  /**
   * The next items in order, one or more. One call at a time.
   *
   * A finite stream resolves undefined only after its last item, or after its reader has called `close`. If its source
   * stops earlier, for any reason, it rejects. An endless one, such as a watch, also ends when its engine closes.
   */
  next(): Promise<readonly T[] | undefined>;
  /** Idempotent. A pending `next` resolves undefined. */
  close(): void;
}

/** How fresh a read is; see `Kv`. */
export type Consistency = 'linearizable' | 'serializable' | 'lease';

/** Which state a read sees. */
export interface ReadRequest {
  readonly consistency: Consistency;
  /** Read the state at this revision. */
  readonly revision?: number;
  /** Wait until this replica has applied this revision. */
  readonly minRevision?: number;
}
/** A read of one key. */
export interface GetRequest extends ReadRequest {
  readonly key: BinaryKey;
  /** Also asks for the trace context that was handed over with the key. An engine may ignore this. */
  readonly handover?: boolean;
}
/** A read of a range in one response. */
export interface RangeRequest extends ReadRequest {
  readonly range: KeyRange;
  /** 0: none given, so the limit `rangeEntries` applies and beyond it the range is ERR_TOO_LARGE. */
  readonly limit: number;
  readonly reverse: boolean;
  readonly keysOnly: boolean;
  readonly countOnly: boolean;
  /** With a `limit`, ends the page at this size instead of `rangeBytes`. An engine may ignore this. */
  readonly bytesMax?: number;
  /** Reads these keys instead of the range. An engine that supports this answers with `byKeys`. */
  readonly keys?: readonly BinaryKey[];
  /** Also asks for `remainingMs`. An engine may ignore this. */
  readonly ttl?: boolean;
}
/** A read of one page of a key's history, from `revision` backward. */
export interface VersionsRequest extends ReadRequest {
  readonly key: BinaryKey;
  /** How many events are wanted. A page may have fewer, or more to complete a revision. */
  readonly limit: number;
  /** The `epoch` of the previous page. */
  readonly epoch?: number;
}
/** The puts and deletions of a key up to `revision`, newest first. */
export interface VersionsPage {
  readonly revision: number;
  readonly events: readonly RawEvent[];
  /** The revision of the next page, if there may be one. */
  readonly next?: number;
  /** Set by an engine whose store can be replaced between two pages. */
  readonly epoch?: number;
}
/** A list of all leases; `timeoutMs` is how long it may wait until it begins. */
export interface LeasesRequest {
  readonly timeoutMs?: number;
}

/**
 * A read of a range of any size, in pages of one revision: the given one, or the present one when the first page is
 * read.
 */
export interface IterateRequest {
  readonly range: KeyRange;
  readonly reverse: boolean;
  readonly revision?: number;
}

/** The keys, start revision and options of a watch. */
export interface WatchRequest {
  readonly ranges: readonly KeyRange[];
  /** Default: the next revision. */
  readonly fromRevision?: number;
  readonly prev: boolean;
  readonly only?: 'put' | 'delete';
  readonly initial: boolean;
  readonly progress: boolean;
  /** Also reports progress by time, for a consumer that may have to resume after a compaction. */
  readonly remote?: boolean;
  readonly overflow: 'resume' | 'error';
}
/** One change of one key. */
export type RawEvent =
  | { readonly type: 'put'; readonly entry: RawEntry; readonly prev?: RawEntry }
  | {
      readonly type: 'delete';
      readonly key: BinaryKey;
      readonly modRevision: number;
      readonly prev?: RawEntry;
      readonly reason: 'deleted' | 'expired' | 'revoked';
    };
/** `opened` is always the first item: every change after its revision will come. */
export interface RawBatch {
  readonly kind: 'opened' | 'change' | 'initial' | 'synced' | 'progress';
  readonly revision: number;
  readonly events: readonly RawEvent[];
}

/** A lease as a replica sees it. The remaining time is accurate to within the replica's lag behind the leader. */
export interface RawLease {
  readonly id: number;
  readonly generation: number;
  readonly ttlMs: number;
  readonly remainingMs: number;
}

/** A part of the stream of records that a handle sends to its hub. */
export interface ChannelPiece {
  /** The first item of the handle's `channelFeed`. */
  readonly feed: number;
  /** The bytes of all earlier pieces. */
  readonly offset: number;
  readonly bytes: Uint8Array;
}
/** The answer to a piece: how many records ended in it, and which of those messages were refused. */
export interface HandledPiece {
  readonly records: number;
  readonly refusals: readonly (readonly [index: number, error: PlainError])[];
}
/** A count of the subscribers of one channel, or of each channel with a prefix. */
export interface SubscribersRequest {
  readonly name: BinaryKey;
  readonly prefix: boolean;
  /** Beyond this many channels, the call fails with ERR_TOO_LARGE. */
  readonly limit: number;
}
/** The handles that subscribe to exactly one name. */
export interface RawChannelCount {
  readonly name: BinaryKey;
  readonly count: number;
}

/** The engine that runs the calls of a `Kv`. */
export interface KvEngine {
  write(request: WriteRequest, control: CallControl): Promise<WriteResult>;
  get(request: GetRequest, control: CallControl): Promise<{ readonly revision: number; readonly entry?: RawEntry }>;
  range(request: RangeRequest, control: CallControl): Promise<{ readonly revision: number } & RawRange>;
  versions?(request: VersionsRequest, control: CallControl): Promise<VersionsPage>;
  iterate(request: IterateRequest): EngineStream<RawEntry>;
  watch(request: WatchRequest): EngineStream<RawBatch>;
  /** A linearizable read of one lease and its sorted keys. Undefined if the lease does not exist. */
  lease(
    request: { readonly id: number },
    control: CallControl,
  ): Promise<(RawLease & { readonly keys: readonly BinaryKey[] }) | undefined>;
  /** All leases, linearizable when it begins. */
  leases(request: LeasesRequest | null): EngineStream<RawLease>;
  /** Connects a handle to the hub of channels. The feed's id and the hub's start come first, and then records. */
  channelFeed?(request: { readonly timeoutMs: 0 }): EngineStream<number | Uint8Array>;
  /** Resolves when the hub has handled the piece. Answers keep the order of their calls. */
  channelSend?(request: ChannelPiece, control: CallControl): Promise<HandledPiece>;
  subscribers?(request: SubscribersRequest, control: CallControl): Promise<readonly RawChannelCount[]>;
}
