import { CoterieError } from '@coterie/errors';
import { defaultKvLimits, type CallControl } from '@coterie/kv';
import {
  ChannelFeeds,
  type ChannelConnection,
  type ChannelHub,
  type ChannelReceiver,
  type ChannelSource,
  type FeedGuard,
  type RawChannelCount,
  type SubscribersRequest,
} from '@coterie/kv/parts';
import type { Deadlines } from '@coterie/session';
import type { PeerLifecycle } from '../lifecycle/peer-lifecycle.js';
import type { PeerParts } from '../lifecycle/peer-parts.js';
import type { ChannelLinks } from '../network/channels/channel-links.js';
import { explainNoLeader } from './no-leader.js';

/** How often a call checks whether the peer has become a member. */
const pollMs = 10;

/** Connects handles to a peer's hub. They wait until the peer is a member, but need neither a leader nor a replica. */
export class PeerChannels implements ChannelSource {
  readonly timeoutMs: number;
  readonly patient: boolean | undefined;
  /** For handles behind a port that have the peer's own rights. */
  readonly feeds: ChannelFeeds;
  readonly #parts: PeerParts;
  readonly #lifecycle: PeerLifecycle;
  readonly #deadlines: Deadlines;

  constructor(parts: PeerParts, lifecycle: PeerLifecycle, deadlines: Deadlines) {
    this.timeoutMs = parts.requestTimeoutMs;
    this.patient = parts.patient;
    this.#parts = parts;
    this.#lifecycle = lifecycle;
    this.#deadlines = deadlines;
    this.feeds = this.feedsWith(undefined);
  }

  async connect(receiver: ChannelReceiver, signal: AbortSignal): Promise<ChannelConnection> {
    return (await this.#hub(signal)).connect(receiver);
  }

  /** @param guard creates the guard of each feed */
  feedsWith(guard: (() => FeedGuard) | undefined): ChannelFeeds {
    return new ChannelFeeds((signal) => this.#hub(signal), this.#parts.ports.clock, guard);
  }

  whyUnconnected(timeoutMs: number): CoterieError {
    const error = new CoterieError('ERR_TIMEOUT', { message: `the call did not finish within ${timeoutMs} ms` });
    return explainNoLeader(error, this.#lifecycle, this.#parts, { timeoutMs }) as CoterieError;
  }

  async subscribers(request: SubscribersRequest, control: CallControl): Promise<readonly RawChannelCount[]> {
    const links = this.#lifecycle.channels.start();
    try {
      await this.#until('subscribers', control, links, () => links.isInformed);
    } catch (error) {
      throw links.isMember ? error : explainNoLeader(error, this.#lifecycle, this.#parts, control);
    }
    // A loop of awaited calls must not starve timers and sockets.
    await new Promise<void>((resolve) => this.#parts.ports.turns.defer(resolve));
    const { rangeEntries = defaultKvLimits.rangeEntries } = this.#parts.limits;
    return links.hub.subscribers({ ...request, limit: Math.min(request.limit, rangeEntries) });
  }

  async #hub(signal: AbortSignal): Promise<ChannelHub> {
    const links = this.#lifecycle.channels.start();
    await this.#until('a connection', { timeoutMs: 0, signal }, links, () => links.isMember);
    return links.hub;
  }

  /** @throws CoterieError ERR_TIMEOUT, ERR_ABORTED; the reason for which the peer has stopped */
  async #until(what: string, control: CallControl, { hub }: ChannelLinks, holds: () => boolean): Promise<void> {
    const isOver = (): boolean => holds() || this.#lifecycle.channels.isStopped;
    if (!isOver()) await this.#deadlines.until(what, control, this.timeoutMs, pollMs, isOver);
    hub.assertRunning();
  }
}
