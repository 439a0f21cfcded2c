import type { Logger } from '@coterie/kv';
import type { Clock, Random } from '@coterie/raft';
import type { PeerProblem } from '../api/engine.js';
import type { BootstrapRecord, Proposal } from '../data-dir/bootstrap-record.js';
import type { Identity } from '../data-dir/identity.js';
import { linkIdOf } from '../network/link-table.js';
import { decodeAnnouncement, encodeAnnouncement, type Announcement } from './announcement.js';
import { Contacts } from './contacts.js';
import { AddressMonitor } from './address-monitor.js';
import { Prober, type Ask } from './prober.js';
import { Search } from './search.js';
import { SourcePoller } from './source-poller.js';
import type { DiscoverySource } from './source.js';
import type { DiscoveryContext } from './context.js';
import { TimedCalls } from './timed-calls.js';

/** How a peer discovers the others. */
export interface DiscoveryParts {
  readonly source: DiscoverySource;
  /** The number of founders. Without it, the peer never becomes one. */
  readonly expect?: number | undefined;
}

/** The dependencies of {@link Discovery}. */
export interface DiscoveryHost extends DiscoveryParts {
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  /** False for a peer that must stay a learner. */
  readonly mayFound: boolean;
  readonly ask: Ask;
  /** The URL that the local peer advertises. */
  url(): string;
  hasLeader(): boolean;
  /** The addresses of the known members. */
  memberUrls(): readonly string[];
  /** Durable when it returns. */
  persist(identity: Identity): void;
  /** This peer is a founder of a new cluster. */
  founded(identity: Identity): void;
  /** Receives the current problems whenever they change. */
  report(problems: readonly PeerProblem[]): void;
  /** Stops the peer, because its disk has failed or an invariant is broken. */
  failed(error: unknown): void;
}

/** No cluster has this uid. */
const unknownUid = 0;
const tickMs = 100;
/** The pause between two lookups: on an empty peer, on a member without a leader, and on other members. */
const searchPollMs = 500;
const leaderlessPollMs = 1000;
const memberPollMs = 2500;
/** Waiting is normal while peers start, so a problem is logged only once it has lasted this long. */
const logAfterMs = 5000;

/**
 * Finds the other peers through DNS or a discovery service, for as long as the peer runs. It polls the source and
 * probes the addresses. A {@link Search} acts on the results while the peer is empty, and an {@link AddressMonitor}
 * afterwards.
 */
export class Discovery {
  readonly #host: DiscoveryHost;
  readonly #calls: TimedCalls;
  readonly #context: DiscoveryHost & DiscoveryContext;
  readonly #prober: Prober;
  /** When each current problem began, by its text. Infinity once it has been logged. */
  #problemsSinceMs = new Map<string, number>();
  #role: Search | AddressMonitor | undefined;
  #identity: Identity | undefined;
  #timer: unknown;
  #stopped = false;
  #sourceWasDown = false;

  constructor(host: DiscoveryHost) {
    const { source, clock } = host;
    const contacts = new Contacts();
    const calls = new TimedCalls(clock);
    const poller = new SourcePoller(source, clock, calls, (listing) => {
      if (listing !== undefined) contacts.listed(listing.urls, clock.now());
      this.#guard((role) => role.step());
    });
    this.#host = host;
    this.#calls = calls;
    this.#context = { ...host, poller, contacts, now: () => clock.now() };
    this.#prober = new Prober({
      ...this.#context,
      calls,
      announcement: () => this.#role!.announcement(),
      probed: ({ answer }) => this.#guard((role) => this.#heard(role, answer)),
    });
  }

  /** Starts or continues under an identity. Call it whenever the peer begins to join, or becomes a member. */
  follow(identity: Identity): void {
    if (this.#stopped) return;
    const { name, incarnation, uid, memberId } = identity;
    const former = this.#identity;
    this.#identity = identity;
    if (memberId !== undefined) {
      const isNew = former !== undefined && former.memberId === undefined;
      this.#role = new AddressMonitor({ ...this.#context, name, incarnation, uid: uid!, isNew });
    } else {
      const search = (this.#role = this.#search(identity));
      // A peer takes a new incarnation, or keeps an address book, only after contact with a cluster.
      if (former !== undefined || identity.book !== undefined) search.sawCluster(former?.uid ?? unknownUid);
    }
    this.#timer ??= this.#host.clock.setInterval(() => this.#guard((role) => this.#tick(role)), tickMs);
    this.#guard(() => this.#report());
  }

  /** The addresses at which members have answered. */
  joinUrls(): readonly string[] {
    return this.#role?.joinUrls() ?? [];
  }

  /** On a member, the listed addresses that are not known to belong to its cluster. */
  strangerUrls(): readonly string[] {
    return this.#role instanceof AddressMonitor ? this.#role.strangerUrls() : [];
  }

  /**
   * Answers another peer's probe. An empty answer means that this peer is starting or stopping.
   *
   * @param trusted whether the caller has the right to join. Other callers change nothing.
   */
  answer(request: Uint8Array, trusted: boolean): Uint8Array {
    const announcement = trusted ? decodeAnnouncement(request) : undefined;
    if (announcement !== undefined) this.#guard((role) => this.#heard(role, announcement));
    return this.#role === undefined ? new Uint8Array() : encodeAnnouncement(this.#role.announcement());
  }

  /** Stops all lookups and probes. Idempotent. */
  stop(): void {
    this.#stopped = true;
    this.#role = undefined;
    if (this.#timer !== undefined) this.#host.clock.clearInterval(this.#timer);
    this.#calls.stop();
  }

  #search(identity: Identity): Search {
    const { name, incarnation, bootstrap, ...rest } = identity;
    const found = ({ uid, founders: proposed }: Proposal): void => {
      const founders = proposed.map(({ epoch: _, ...each }) => ({ ...each, link: linkIdOf(each.name, each.url) }));
      const memberId = 1 + founders.findIndex((founder) => founder.incarnation === incarnation);
      this.#host.logger.info({ uid, founders: founders.map((each) => each.name) }, 'bootstrapping a new cluster');
      this.#host.founded({ ...rest, name, incarnation, uid, memberId, founders });
    };
    const persist = (record: BootstrapRecord): void => this.#host.persist({ ...identity, bootstrap: record });
    return new Search({ ...this.#context, name, incarnation, found, persist }, bootstrap);
  }

  #heard(role: Search | AddressMonitor, announcement: Announcement | undefined): void {
    if (announcement !== undefined) {
      this.#context.contacts.refresh(announcement);
      role.heard(announcement);
    }
    role.step();
  }

  #tick(role: Search | AddressMonitor): void {
    const { poller } = this.#context;
    const pollMs = role instanceof Search ? searchPollMs : this.#host.hasLeader() ? memberPollMs : leaderlessPollMs;
    this.#calls.tick();
    // Each step may end the search or stop the peer.
    this.#role?.step();
    if (this.#role !== role) return;
    poller.poll({ name: this.#identity!.name, url: this.#host.url() }, pollMs);
    this.#prober.tick(role.pace());
    this.#report();
    if (role instanceof AddressMonitor) this.#logOutage();
  }

  #report(): void {
    const { clock, logger } = this.#host;
    const problems = this.#role?.problems() ?? [];
    const before = this.#problemsSinceMs;
    const current = new Map<string, number>();
    for (const { name, url, reason, message } of problems) {
      const key = `${url} ${message}`;
      const sinceMs = before.get(key) ?? clock.now();
      const due = sinceMs < Infinity && (reason === 'other-founding' || clock.now() - sinceMs >= logAfterMs);
      current.set(key, due ? Infinity : sinceMs);
      if (!due) continue;
      const fields = { peer: name, url, reason, problem: message };
      if (reason === 'other-founding') logger.error(fields, 'discovery has found a second cluster');
      else logger.warn(fields, 'discovery needs attention');
    }
    this.#problemsSinceMs = current;
    if (current.size !== before.size || [...current.keys()].some((key) => !before.has(key)))
      this.#host.report(problems);
  }

  /** Members work without the source, so its outage is logged once and is not listed as a problem. */
  #logOutage(): void {
    const { source, poller } = this.#context;
    const down = poller.failure !== undefined && !poller.isCurrent;
    if (down && !this.#sourceWasDown) {
      const fields = { option: source.option, source: source.name, error: poller.failure };
      this.#host.logger.warn(fields, 'the discovery source cannot be read: new and moved members may not be found');
    }
    this.#sourceWasDown = down;
  }

  /** No timer or answer may throw into the application. */
  #guard(work: (role: Search | AddressMonitor) => void): void {
    try {
      if (this.#role !== undefined) work(this.#role);
    } catch (error) {
      this.stop();
      this.#host.failed(error);
    }
  }
}
