import type { CoterieError } from '@coterie/errors';
import type { KvClock, KvEngine, KvScheduler, Logger } from '@coterie/kv';
import type { ChannelSource } from '@coterie/kv/parts';
import type { MemberEngine, MemberReport } from '@coterie/session';

/** A connection to one member. */
export interface MemberLink {
  readonly url: string;
  /** The member's name. */
  readonly member: string;
  readonly engine: MemberEngine;
  /** Resolves when it is lost or closed. */
  readonly closed: Promise<void>;
  /** Bytes received. Left out: only answers show that the member lives. */
  readonly bytesRead?: number;
  /** Bytes that wait to be sent. Default 0. */
  readonly backlogBytes?: number;
  /** The member's own engine, if it runs in this thread and no message is in transit. */
  readonly hosted?: Pick<KvEngine, 'get'> | undefined;
  /** The member's channels, if it runs in this thread. */
  readonly hostedChannels?: Pick<ChannelSource, 'connect'> | undefined;
  /** With `hosted`: calls `receive` when an answer of this size would arrive, had the member sent it now. */
  asMessage?(bytes: number, receive: () => void): void;
  close(): void;
}

/** A new connection to a member that the client may use. */
export interface FoundMember {
  readonly link: MemberLink;
  /** Undefined if the dial did not wait for it. */
  readonly report: MemberReport | undefined;
}

/** Time, chance and connections, so that a simulator can put its own in place. */
export interface ClientPorts {
  readonly clock: KvClock;
  readonly scheduler: KvScheduler;
  /** In [0, 1). */
  readonly random: () => number;
  readonly logger: Logger;
  dial(url: string, signal: AbortSignal): Promise<MemberLink>;
  /** The given address to prefer to the leader's, while its member is ready. */
  readonly home?: string | undefined;
  /** Whether an address that a member advertises may be dialled. Left out: every address. */
  readonly mayFollow?: (url: string) => boolean;
  /** What a failed dial means if no other try can do better: a wrong secret, another cluster. */
  lasting(error: unknown, url: string): CoterieError | undefined;
}
