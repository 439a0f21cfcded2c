import type { ChannelGap, ChannelMessage } from '@coterie/kv';
import type { SimCounts } from '../sim-counts.js';
import type { Host } from './host.js';

/** A handle's connection to a hub. Only a client has more than one. */
export interface Connection {
  readonly member: Host | undefined;
}

/** What the ledger needs to know about a handle. */
export interface Party {
  readonly name: string;
  readonly connection: Connection;
}

/** One call of `publish`. Its `id` gives the order of the calls. */
export interface Published {
  readonly id: number;
  readonly publisher: Party;
  readonly channel: string;
  readonly bytes: number;
  readonly calledMs: number;
  /** That of the publisher's last acknowledged write. */
  readonly revision: number;
  outcome?: 'accepted' | 'not-applied' | 'unknown';
  /** The connection on which the call ended. */
  connection?: Connection;
  /** Set for a reply: the unawaited subscription, and the connection on which the request arrived. */
  answers?: { readonly subscription: Subscribed; readonly connection: Connection };
}

/**
 * The moment after which a gap must report the loss of a message. A removed member accepts messages until it learns of
 * its removal, which a partition can delay forever. So they are covered by the gap of that removal.
 */
function positionOf({ id, connection }: Published): number {
  return Math.min(id, connection?.member?.leavingAt ?? Infinity);
}

/** One call of `subscribe`. Its positions are the ids that the next message would have had at that moment. */
export class Subscribed {
  readonly received = new Set<Published>();
  startedAt = Infinity;
  resumedAt = -Infinity;
  lastGap: ChannelGap | undefined;
  hasEnded = false;

  constructor(
    readonly owner: Party,
    readonly name: string,
    readonly isPrefix: boolean,
  ) {}

  get isOpen(): boolean {
    return this.startedAt !== Infinity && !this.hasEnded;
  }

  matches(channel: string): boolean {
    return this.isPrefix ? channel.startsWith(this.name) : channel === this.name;
  }

  /** Whether the message must arrive, unless there is a gap. */
  isOwed(message: Published): boolean {
    if (message.outcome !== 'accepted' || !this.matches(message.channel)) return false;
    const { answers, connection } = message;
    const position = positionOf(message);
    const isReply = answers?.subscription === this && answers.connection === connection && position === message.id;
    return isReply || position >= this.startedAt;
  }

  toString(): string {
    return `${this.owner.name}'s subscription to ${this.name}${this.isPrefix ? '*' : ''}`;
  }
}

interface LedgerWorld {
  readonly time: { readonly now: number };
  readonly counts: SimCounts;
  report(problem: string): void;
}

/** The value of a message. It names the message, and differs from others over its whole length. */
export function valueOf({ id, bytes }: Published): string {
  return `${id} `.padEnd(bytes, `${id},`);
}

const shown = ({ id, publisher, channel, calledMs }: Published): string =>
  `message ${id} of ${publisher.name} on ${channel} from ${(calledMs / 1000).toFixed(3)} s`;

/** Records what handles publish and receive through the public API, and checks the guarantees of channels. */
export class Ledger {
  readonly messages: Published[] = [];
  /** Whether the run has a fault that explains a gap. */
  allowsGaps = true;
  /** Of all deliveries and gaps, with their times. */
  hash = 0;
  readonly #world: LedgerWorld;
  #subscriptions: Subscribed[] = [];
  /** Each handle's messages in order of arrival, over all its subscriptions. */
  readonly #arrivals = new Map<Party, Published[]>();
  /** Earlier messages were checked in earlier rounds. */
  #roundStart = 0;

  constructor(world: LedgerWorld) {
    this.#world = world;
  }

  get open(): readonly Subscribed[] {
    return this.#subscriptions.filter(({ isOpen }) => isOpen);
  }

  publish(message: Omit<Published, 'id' | 'calledMs'>): Published {
    const published = { ...message, id: this.messages.length, calledMs: this.#world.time.now };
    this.messages.push(published);
    return published;
  }

  subscribe(owner: Party, name: string, isPrefix: boolean): Subscribed {
    const subscription = new Subscribed(owner, name, isPrefix);
    this.#subscriptions.push(subscription);
    return subscription;
  }

  /** @returns the message, if it was published */
  receive(subscription: Subscribed, { channel, value, revision }: ChannelMessage): Published | undefined {
    const world = this.#world;
    const message = this.messages[Number.parseInt(value, 10)];
    if (message?.channel !== channel || valueOf(message) !== value || !subscription.matches(channel)) {
      world.report(`invented: ${String(subscription)} received '${value.slice(0, 20)}' on ${channel}`);
      return undefined;
    }
    const fail = (check: string): void => world.report(`${check}: ${String(subscription)} received ${shown(message)}`);
    if (subscription.hasEnded) fail('after close');
    if (subscription.received.has(message)) fail('duplicate');
    if (revision < message.revision) fail(`revision ${revision} is below ${message.revision}`);
    subscription.received.add(message);
    if (!this.#arrivals.has(subscription.owner)) this.#arrivals.set(subscription.owner, []);
    this.#arrivals.get(subscription.owner)!.push(message);
    this.#note('message received', message.id);
    return message;
  }

  gap(subscription: Subscribed, gap: ChannelGap): void {
    if (subscription.hasEnded) this.#world.report(`after close: ${String(subscription)} had a gap`);
    if (!this.allowsGaps) this.#world.report(`gap without a fault: in ${String(subscription)}`);
    subscription.lastGap = gap;
    if (gap.resumed) subscription.resumedAt = this.messages.length;
    this.#note(gap.resumed ? 'gap ended' : 'gap began', 0);
  }

  /** What a healed cluster has yet to do for the open subscriptions, if anything. */
  outstanding(): string | undefined {
    const round = this.messages.slice(this.#roundStart);
    for (const subscription of this.open) {
      // An application reloads its state at `resumed: true`, which covers only what was published before.
      const hole = this.#missing(subscription, round).find((each) => positionOf(each) >= subscription.resumedAt);
      if (hole !== undefined) return `silent loss: ${String(subscription)} lacks ${shown(hole)}`;
      if (subscription.lastGap?.resumed === false) return `endless gap: in ${String(subscription)}`;
    }
    return undefined;
  }

  /** Makes the checks that need the outcomes of all calls. */
  endRound(): void {
    const round = this.messages.slice(this.#roundStart);
    for (const [receiver, arrivals] of this.#arrivals) this.#checkArrivals(receiver, arrivals);
    for (const subscription of this.#subscriptions) {
      const missing = this.#missing(subscription, round);
      if (subscription.isOpen) this.#world.counts.add('message lost in a gap', missing.length);
      else if (subscription.lastGap === undefined) this.#checkEnded(subscription, missing);
    }
    this.#subscriptions = this.#subscriptions.filter(({ hasEnded }) => !hasEnded);
    this.#roundStart = this.messages.length;
  }

  #missing(subscription: Subscribed, messages: readonly Published[]): Published[] {
    return messages.filter((message) => subscription.isOwed(message) && !subscription.received.has(message));
  }

  /** A message may have been on its way when the subscription ended, unless a later one has passed it. */
  #checkEnded(subscription: Subscribed, missing: readonly Published[]): void {
    const last = new Map([...subscription.received].map(({ connection, id }) => [connection, id]));
    const hole = missing.find(({ connection, id }) => id < (last.get(connection) ?? 0));
    if (hole !== undefined) this.#world.report(`silent loss: ${String(subscription)} skipped ${shown(hole)}`);
  }

  #checkArrivals(receiver: Party, arrivals: readonly Published[]): void {
    const last = new Map<Connection, number>();
    for (const message of arrivals) {
      const { id, outcome, connection = message.publisher.connection } = message;
      const lastId = last.get(connection) ?? 0;
      if (outcome === 'not-applied') this.#world.report(`refused: ${receiver.name} received ${shown(message)}`);
      if (id < lastId) this.#world.report(`order: ${receiver.name} received ${shown(message)} after ${lastId}`);
      last.set(connection, id);
    }
  }

  #note(event: string, id: number): void {
    this.#world.counts.add(event);
    this.hash = (Math.imul(this.hash, 31) + id + Math.floor(this.#world.time.now * 1000)) >>> 0;
  }
}
