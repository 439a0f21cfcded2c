import type { PeerProblem } from '../api/engine.js';
import { memberAnnouncement, type Announcement } from './announcement.js';
import type { Contact } from './contacts.js';
import { sourceProblem, type Surroundings } from './surroundings.js';

/** The dependencies of a {@link Lookout}. */
export interface LookoutHost extends Surroundings {
  readonly name: string;
  readonly incarnation: string;
  readonly uid: number;
  hasLeader(): boolean;
}

/**
 * Probe intervals: without a leader, for an address that is not yet known as a fellow member's, and for one that is.
 */
const leaderlessMs = 1000;
const unknownMs = 5000;
const fellowMs = 60_000;
/** The time per address that bounds the probe rate in a large fleet without a leader. */
const perContactMs = 200;
/** A member of another cluster is reported for this long after it was last heard. */
const rivalTtlMs = 3 * unknownMs;
const rivalsMax = 64;

/**
 * Discovery on a member. It keeps track of the other members' addresses, which may all change at once, and reports a
 * second cluster behind the same DNS name or token.
 */
export class Lookout {
  readonly #host: LookoutHost;
  readonly #rivals = new Map<string, { readonly member: Announcement; readonly atMs: number }>();

  constructor(host: LookoutHost) {
    this.#host = host;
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

  heard(peer: Announcement): void {
    this.#rivals.delete(peer.url);
    if (peer.memberOf === undefined || peer.memberOf === this.#host.uid) return;
    if (this.#rivals.size < rivalsMax) this.#rivals.set(peer.url, { member: peer, atMs: this.#host.now() });
  }

  step(): void {
    const { contacts, poller, uid } = this.#host;
    const nowMs = this.#host.now();
    contacts.prune(nowMs, () => false);
    for (const [url, { atMs }] of this.#rivals) if (nowMs - atMs > rivalTtlMs) this.#rivals.delete(url);
    // The token lacks the uid if the cluster was formed in another way, or if the service has lost its data.
    if (poller.isCurrent) poller.record(uid);
  }

  intervals(): (contact: Contact) => number {
    const { contacts, uid } = this.#host;
    const searchMs = Math.max(leaderlessMs, contacts.all.length * perContactMs);
    if (!this.#host.hasLeader()) return () => searchMs;
    return ({ answer }) => (answer?.memberOf === uid ? fellowMs : unknownMs);
  }

  problems(): readonly PeerProblem[] {
    const { source, poller, uid } = this.#host;
    const rivals = [...this.#rivals.values()].map(({ member: { name, url, memberOf } }): PeerProblem => {
      const message =
        `two clusters share ${source.option} '${source.name}': '${name}' is a member of uid ${memberOf}, and this peer of uid ${uid}. ` +
        'Their data differs. Keep one; stop the members of the other, empty their data directories and start them again';
      return { name, url, reason: 'other-founding', message };
    });
    const { recordedUid = uid } = poller;
    if (recordedUid === uid) return rivals;
    const message = `the token '${source.name}' belongs to another cluster (uid ${recordedUid}, here ${uid}): give this cluster a new cluster.discovery.token`;
    return [sourceProblem(this.#host, message), ...rivals];
  }
}
