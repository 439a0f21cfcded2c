import type { PeerProblem } from '../api/engine.js';
import { memberAnnouncement, type Announcement } from './announcement.js';
import { keyOf } from './contacts.js';
import type { ProbePace } from './prober.js';
import { sourceProblem, type DiscoveryContext } from './context.js';

/** The dependencies of an {@link AddressMonitor}. */
export interface AddressMonitorHost extends DiscoveryContext {
  readonly name: string;
  readonly incarnation: string;
  readonly uid: number;
  /** Whether this peer has only just become a member. */
  readonly isNew: boolean;
  hasLeader(): boolean;
  /** The addresses of this cluster's members, its own included. */
  memberUrls(): readonly string[];
}

/** Probe intervals with a leader: for a member of another cluster, of this cluster, and for any other address. */
const rivalMs = 5000;
const fellowMs = 300_000;
const unknownMs = 15_000;
/** With a leader, probes are rare, and a new address is left alone at first, because it is probably about to join. */
const ledPace = { gapMs: 2000, firstMs: 5000 };
const leaderlessPace: ProbePace = { intervalMs: () => 2000, gapMs: 300 };
/** A member waits this long for a leader before it searches, and a new member, whose addresses are fresh, longer. */
const leaderWaitMs = 2000;
const firstLeaderWaitMs = 15_000;
/** A member of another cluster is reported for this long after it was last heard. */
const rivalTtlMs = 3 * rivalMs;
const rivalsMax = 64;

/**
 * Discovery on a member. It keeps track of the other members' addresses, which may all change at once, and reports a
 * second cluster behind the same DNS name or token.
 */
export class AddressMonitor {
  readonly #host: AddressMonitorHost;
  readonly #rivals = new Map<string, { readonly member: Announcement; readonly atMs: number }>();
  /** When a member without a leader starts to search. */
  #searchFromMs: number;

  constructor(host: AddressMonitorHost) {
    this.#host = host;
    this.#searchFromMs = host.now() + (host.isNew ? firstLeaderWaitMs : leaderWaitMs);
  }

  announcement(): Announcement {
    return memberAnnouncement(this.#host, this.#host.url());
  }

  /** The addresses of the other members of this cluster. A member without a leader asks there. */
  joinUrls(): readonly string[] {
    const { contacts, uid, incarnation } = this.#host;
    const fellows = contacts.all.filter(({ answer }) => answer?.memberOf === uid && answer.incarnation !== incarnation);
    return fellows.map(({ url }) => url);
  }

  /** The listed addresses that are not known to belong to this cluster. */
  strangerUrls(): readonly string[] {
    const { contacts, uid } = this.#host;
    const own = new Set(this.#host.memberUrls().map(keyOf));
    return contacts.all
      .filter(({ url, answer }) => answer?.memberOf !== uid && !own.has(keyOf(url)))
      .map(({ url }) => url);
  }

  heard(peer: Announcement): void {
    this.#rivals.delete(peer.url);
    if (peer.memberOf === undefined || peer.memberOf === this.#host.uid) return;
    if (this.#rivals.size < rivalsMax) this.#rivals.set(peer.url, { member: peer, atMs: this.#host.now() });
  }

  step(): void {
    const { contacts, poller, uid } = this.#host;
    const nowMs = this.#host.now();
    if (this.#host.hasLeader()) this.#searchFromMs = nowMs + leaderWaitMs;
    contacts.prune(nowMs, () => false);
    for (const [url, { atMs }] of this.#rivals) if (nowMs - atMs > rivalTtlMs) this.#rivals.delete(url);
    // The token lacks the uid if the cluster was formed in another way, or if the service has lost its data.
    if (poller.isCurrent) poller.record(uid);
  }

  pace(): ProbePace {
    const host = this.#host;
    if (!host.hasLeader()) return host.now() < this.#searchFromMs ? { intervalMs: () => Infinity } : leaderlessPace;
    // The links watch these addresses.
    const linked = new Set(host.memberUrls().map(keyOf));
    return {
      ...ledPace,
      intervalMs: ({ url, answer }) => {
        if (linked.has(keyOf(url))) return Infinity;
        if (answer?.memberOf === undefined) return unknownMs;
        return answer.memberOf === host.uid ? fellowMs : rivalMs;
      },
    };
  }

  problems(): readonly PeerProblem[] {
    const { source, poller, uid } = this.#host;
    const rivals = [...this.#rivals.values()].map(({ member: { name, url, memberOf } }): PeerProblem => {
      const message =
        `two clusters share ${source.option} '${source.name}': '${name}' is a member of uid ${memberOf}, and this peer of uid ${uid}. ` +
        'Their data differs. Stop the members of one, empty their data directories and start them again';
      return { name, url, reason: 'other-founding', message };
    });
    const { recordedUid = uid } = poller;
    if (recordedUid === uid) return rivals;
    const message = `the token '${source.name}' belongs to another cluster (uid ${recordedUid}, here ${uid}): give this cluster a new cluster.discovery.token`;
    return [sourceProblem(this.#host, message), ...rivals];
  }
}
