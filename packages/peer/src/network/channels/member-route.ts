import { invariant } from '@coterie/errors';
import {
  channelLimits,
  ChannelRecord,
  everySubscription,
  interestKey,
  isInterest,
  recordKinds,
  type ChannelHub,
  type HandleRoute,
  type InterestTable,
  type Waiter,
} from '@coterie/kv/parts';
import { LinkSession, type SessionHost } from './link-session.js';

/** Nothing waits for a member that has made no progress for this many ticks, which is at most 500 ms. */
export const silentTicks = 5;
/** A first session that keeps making progress without becoming usable is given up after this many ticks. */
const startTicksMax = 50;

/** What the routes of one member share. */
export interface RouteHost {
  readonly hub: ChannelHub;
  /** The interests of all other members. */
  readonly table: InterestTable<MemberRoute>;
  /** Begins a round of confirmations. */
  nextRound(): number;
  /** Ends a batch of records. */
  flush(): void;
}

/**
 * What a hub knows about one other member: its interests, and what it has confirmed. It decides when this member's
 * subscribers are told of a gap in that member's messages.
 */
export class MemberRoute implements Waiter {
  readonly isMember = true;
  isBlocked = false;
  readonly session: LinkSession;
  /** `up` once the member has confirmed this one's interests in the current session. `starting` has not failed yet. */
  state: 'starting' | 'up' | 'down' = 'starting';
  readonly #host: RouteHost;
  /** The member's interests, each with its count of handles. */
  readonly #interests = new Map<string, ChannelRecord>();
  /** The last round that the member was asked to confirm, and has confirmed, in the current session. */
  #asked = 0;
  #confirmed = 0;
  /** Whether all subscriptions were told of a gap, and wait for its end. */
  #isBroken = false;
  /** Otherwise: of each handle, the first subscription that has started without this member. */
  readonly #late = new Map<HandleRoute, number>();
  /** The gap ends when the member confirms this round. */
  #owedRound = 0;
  /** Whether the member has yet to ask for a confirmation in this session. Its interests are incomplete until then. */
  #isFirstRequest = false;
  /** Whether the member had published before its first session with this one. */
  #wasMissed = false;
  /** The size of this member's interests, with which the session began. They may exceed the limit of a queue. */
  #openingBytes = 0;
  #ticks = 0;

  constructor(host: RouteHost, sessionHost: SessionHost) {
    this.#host = host;
    this.session = new LinkSession(sessionHost, {
      opened: () => this.#opened(),
      broke: () => this.#broke(),
      received: (record) => this.#received(record),
    });
  }

  get isSilent(): boolean {
    return this.session.quietTicks >= silentTicks;
  }

  /** Whether records wait while this many bytes are queued. A silent member holds nothing up. */
  holdsUp(queueBytes: number): boolean {
    return this.session.queuedBytes >= queueBytes && !this.isSilent;
  }

  push(record: ChannelRecord): void {
    const { session } = this;
    if (session.pendingBytes === 0 && this.#confirmed === this.#asked && this.state === 'up') session.quietTicks = 0;
    session.push(record);
    if (this.isSilent && session.queuedBytes > this.#openingBytes + channelLimits.channelQueueBytes) session.restart();
  }

  countOf(key: string): number {
    return this.#interests.get(key)?.number ?? 0;
  }

  // ----------------------------------------------------------------------------------------------------- confirmations

  ask(round: number): void {
    invariant(round > this.#asked, 'the rounds of confirmations rise');
    this.push(new ChannelRecord(recordKinds.confirm, round));
    this.#asked = round;
  }

  hasConfirmed(round: number): boolean {
    return this.#confirmed >= round;
  }

  /** Whether a subscription of this round should wait for the member. */
  isAwaited(round: number): boolean {
    return this.state === 'starting' || (this.state === 'up' && !this.hasConfirmed(round) && !this.isSilent);
  }

  /** A handle's next subscriptions start without this member's confirmation of their round. */
  skipped(handle: HandleRoute, round: number): void {
    this.#owedRound = round;
    if (!this.#late.has(handle)) this.#late.set(handle, handle.confirmedId + 1);
  }

  forget(handle: HandleRoute): void {
    this.#late.delete(handle);
  }

  // ----------------------------------------------------------------------------------------------------------- session

  resume(): void {
    this.session.deliver();
    this.#host.flush();
  }

  tick(): void {
    this.session.tick();
    if (this.state === 'starting' && (this.isSilent || ++this.#ticks >= startTicksMax)) this.#beginGap();
  }

  /** The member has left, so no gap in its messages can last. */
  remove(): void {
    this.stop();
    this.#endGap();
  }

  /** Reports a gap, and releases the member's interests. */
  stop(): void {
    this.session.close();
    this.#broke();
    if (this.state === 'starting') this.#beginGap();
  }

  /** Carries on the gap of the route that this one replaces. */
  continueGap(): void {
    this.#isBroken = true;
  }

  #opened(): void {
    const isFresh = this.state !== 'up' && this.#interests.size === 0 && this.#confirmed === 0;
    invariant(isFresh, 'a session inherits nothing from the one that broke');
    for (const interest of this.#host.hub.interests()) this.session.push(interest);
    this.#asked = this.#host.nextRound();
    this.session.push(new ChannelRecord(recordKinds.confirm, this.#asked));
    this.#openingBytes = this.session.queuedBytes;
    this.#isFirstRequest = true;
    if (this.state === 'starting') this.session.quietTicks = 0;
  }

  #broke(): void {
    for (const interest of this.#interests.values()) this.#host.table.delete(interest, this);
    this.#interests.clear();
    this.#confirmed = 0;
    if (this.state === 'up') this.#beginGap();
  }

  #received(record: ChannelRecord): boolean {
    const { kind, number } = record;
    if (!this.#host.hub.turns.take(this)) return false;
    if (kind === recordKinds.message) this.#host.hub.deliver(record, this.#confirmed);
    else if (isInterest(record)) this.#note(record);
    else if (kind === recordKinds.confirm) this.#answer(number);
    else if (kind === recordKinds.confirmed) this.#onConfirmed(number);
    else if (kind === recordKinds.missed && this.state === 'starting') this.#wasMissed = true;
    return true;
  }

  #note({ kind, number, name }: ChannelRecord): void {
    // Without the value, which is a view of the whole frame.
    const interest = new ChannelRecord(kind, number, name);
    if (number === 0) {
      this.#interests.delete(interestKey(interest));
      this.#host.table.delete(interest, this);
    } else {
      this.#interests.set(interestKey(interest), interest);
      this.#host.table.add(interest, this);
    }
  }

  #answer(round: number): void {
    if (this.#isFirstRequest && this.#host.hub.counters.published.messages > 0)
      this.push(new ChannelRecord(recordKinds.missed, 0));
    this.#isFirstRequest = false;
    this.push(new ChannelRecord(recordKinds.confirmed, round));
  }

  #onConfirmed(round: number): void {
    if (round > this.#asked || round <= this.#confirmed) return;
    if (this.state === 'starting' && this.#wasMissed) this.#beginGap();
    this.#confirmed = round;
    this.state = 'up';
    if (round >= this.#owedRound) this.#endGap();
  }

  // -------------------------------------------------------------------------------------------------------------- gaps

  #beginGap(): void {
    const { hub } = this.#host;
    const wasUp = this.state === 'up';
    this.state = 'down';
    let isReported = wasUp;
    for (const handle of hub.routes) {
      // Late subscriptions have been told already. Before a first session, those that are starting have lost nothing.
      const belowId = this.#late.get(handle) ?? (wasUp ? everySubscription : handle.confirmedId + 1);
      isReported ||= belowId > 1;
      handle.notify(recordKinds.gapBegan, belowId);
    }
    if (isReported) hub.counters.gaps.member++;
    this.#isBroken = true;
  }

  #endGap(): void {
    const { routes } = this.#host.hub;
    const resumed = this.#isBroken ? [...routes].map((handle) => [handle, 0] as const) : [...this.#late];
    this.#isBroken = false;
    this.#late.clear();
    for (const [handle, fromId] of resumed) handle.notify(recordKinds.gapEnded, fromId);
  }
}
