import type { KvClock, KvScheduler } from '@coterie/kv';
import {
  ChannelFeeds,
  ChannelHub,
  type ChannelConnection,
  type ChannelReceiver,
  type ChannelSource,
  type RawChannelCount,
  type SubscribersRequest,
} from '@coterie/kv/parts';
import { sortedKeys } from '@coterie/store';

interface StoreChannelsParts {
  readonly clock: KvClock;
  readonly turns: KvScheduler;
  readonly requestTimeoutMs: number;
  readonly patient?: boolean;
}

/** The channels of a single-process store: a hub without other members. */
export class StoreChannels implements ChannelSource {
  readonly timeoutMs: number;
  readonly patient: boolean | undefined;
  readonly hub: ChannelHub;
  readonly feeds: ChannelFeeds;
  readonly #turns: KvScheduler;

  constructor({ clock, turns, requestTimeoutMs, patient }: StoreChannelsParts, revision: () => number) {
    this.timeoutMs = requestTimeoutMs;
    this.patient = patient;
    this.hub = new ChannelHub({ clock, turns }, sortedKeys(), revision);
    this.feeds = new ChannelFeeds(async () => this.hub, clock);
    this.#turns = turns;
  }

  async connect(receiver: ChannelReceiver): Promise<ChannelConnection> {
    return this.hub.connect(receiver);
  }

  async subscribers(request: SubscribersRequest): Promise<readonly RawChannelCount[]> {
    // A loop of awaited calls must not starve timers.
    await new Promise<void>((resolve) => this.#turns.defer(resolve));
    return this.hub.subscribers(request);
  }
}
