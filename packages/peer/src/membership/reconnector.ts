import type { Clock, TransportCaller } from '@coterie/raft';
import { isRestoredUid } from '@coterie/session';
import type { ProblemReason } from '../api/engine.js';
import type { Identity } from '../data-dir/identity.js';
import { senderOf, type ControlMessage } from '../network/control-message.js';
import type { LinkDirectory } from '../network/link-directory.js';
import type { Destination, MemberTransport } from '../network/member-transport.js';
import type { PeerProblems } from '../network/peer-problems.js';
import { Requests } from '../network/requests.js';
import { whyBadUrl } from './member-url.js';

/** The dependencies of a {@link Reconnector}. */
export interface ReconnectorHost {
  readonly directory: LinkDirectory;
  readonly problems: PeerProblems;
  readonly transport: MemberTransport;
  readonly clock: Clock;
  readonly supportedLevel: number;
  /** The addresses of `cluster.join`. */
  readonly join?: (() => readonly string[]) | undefined;
  /** The addresses that discovery lists, except those of this cluster's members. */
  discovered?(): readonly string[];
  identity(): Identity | undefined;
  /** Receives the answer to a probe. */
  answered(message: ControlMessage): void;
}

/** The most addresses that one round asks. The next round continues with the others. */
const probesPerRound = 4;
/** A round starts only while fewer requests than this are in flight. */
const pendingMax = 2;
/** After a request that took longer than this, the rounds shrink to one request, with a pause of the same length. */
const slowMs = 1000;
/** A member that has applied no configuration waits this long for the leader to connect before it searches. */
const firstContactMs = 3000;
/** The most addresses of other clusters' members that are remembered. */
const outsidersMax = 64;

/** Faults that mean that the member is not at the dialed address. */
const addressFaults: ReadonlySet<ProblemReason | undefined> = new Set<ProblemReason>([
  ...(['refused', 'unresolved', 'no-answer', 'http', 'foreign', 'tls'] as const),
  ...(['misdirected', 'other-cluster', 'unreachable'] as const),
]);

/** The listed peers that may have refused their link because the members have changed. */
export function refusingPeers({ others }: LinkDirectory, problems: PeerProblems): readonly Destination[] {
  const reasons: readonly unknown[] = ['other-list', 'misdirected', 'unreachable'] satisfies ProblemReason[];
  return others.filter(({ id }) => reasons.includes(problems.faultOf(id)));
}

/**
 * Restores the links of a member that has missed membership changes. Its links may lead only to members that have left
 * or moved, and new members refuse it or are refused. Requests need no link, so they can carry a newer address book.
 */
export class Reconnector {
  readonly #host: ReconnectorHost;
  readonly #requests: Requests;
  /** The members of other clusters that answered the latest request to their address: names by address. */
  readonly #outsiders = new Map<string, string>();
  #next = 0;
  /** Set after a slow request: when the next round may start. */
  #slowUntilMs: number | undefined;
  #waitingSinceMs: number | undefined;

  constructor(host: ReconnectorHost) {
    this.#host = host;
    this.#requests = new Requests(host.transport, host.clock);
  }

  /**
   * Learns the address book and the sender's address from a message of this cluster.
   *
   * @param caller set for a request, whose sender the transport has not matched with a link
   */
  observe(message: ControlMessage, caller?: TransportCaller): void {
    const { directory } = this.#host;
    const identity = this.#host.identity();
    const { name, incarnation } = message;
    if (identity?.memberId === undefined || message.uid !== identity.uid || message.state !== 'member') return;
    if (caller !== undefined && !this.trusts(caller, message)) return;
    if (message.book !== undefined) directory.learn(message.book);
    const url = message.type === 'who' || message.type === 'iam' ? message.url : undefined;
    if (url !== undefined) this.#hint(name, incarnation, url);
    if (message.type === 'iam') for (const move of message.moved ?? []) this.#hint(...move);
  }

  /** Dials a member at a reported address, if the present one fails. */
  #hint(name: string, incarnation: string, url: string): void {
    const { directory, problems, transport } = this.#host;
    if (directory.book === undefined) return;
    const link = directory.book.members.find((each) => each.incarnation === incarnation)?.link ?? 0;
    if (!addressFaults.has(problems.dialFaultOf(link))) return;
    if (whyBadUrl(url, (address) => transport.checkAddress(address)) === undefined)
      directory.hint(name, incarnation, url, isRestoredUid(this.#host.identity()!.uid!));
  }

  /** A certificate proves only a name, so its holder must also be a known member. */
  trusts({ credential }: TransportCaller, { name, incarnation }: ControlMessage): boolean {
    return credential === 'cluster' || (credential !== 'none' && this.#host.directory.knows(name, incarnation));
  }

  /** Whether a member of another cluster with this name answered the latest request to its address. */
  reachesOutsider(name: string): boolean {
    return [...this.#outsiders.values()].includes(name);
  }

  /** The configured and discovered addresses that may lead to another cluster, and that no link watches. */
  strangers(): readonly Destination[] {
    const host = this.#host;
    const { directory, problems } = host;
    const listed = refusingPeers(directory, problems);
    const watched = directory.others.filter(({ id }) => problems.reached(id));
    const taken = new Set([...listed, ...watched].map(({ address }) => address));
    const seeds = [...(host.join?.() ?? []), ...(host.discovered?.() ?? [])].filter((address) => !taken.has(address));
    const known = [...this.#outsiders.keys()].filter((address) => !listed.some((each) => each.address === address));
    return [...listed, ...[...new Set([...seeds, ...known])].map((address) => ({ address }))];
  }

  /** Asks some of the addresses at which members were last known, or may be found, and of `more`. */
  search(more: readonly Destination[] = []): void {
    const { directory, problems, join, clock } = this.#host;
    const { book, self } = directory;
    const waiting = book !== undefined && directory.members.length === 0;
    this.#waitingSinceMs = waiting ? (this.#waitingSinceMs ?? clock.now()) : undefined;
    if (clock.now() - (this.#waitingSinceMs ?? -Infinity) < firstContactMs) return;
    const known = book?.members.filter(({ link, incarnation }) => link !== self.id && incarnation !== '');
    const members = known?.map((member) => ({ name: member.name, address: directory.urlOf(member) }));
    const seeds = (join?.() ?? []).map((address) => ({ address }));
    this.probe([...(members ?? refusingPeers(directory, problems)), ...seeds, ...more]);
  }

  /** Sends the address book to some of the given addresses, and asks for theirs. */
  probe(targets: readonly Destination[]): void {
    const { directory, transport, supportedLevel, clock } = this.#host;
    const identity = this.#host.identity();
    if (identity?.memberId === undefined || !transport.carriesRequests) return;
    const begunMs = clock.now();
    if (this.#requests.pending >= pendingMax || begunMs < (this.#slowUntilMs ?? -Infinity)) return;
    const size = this.#slowUntilMs === undefined ? probesPerRound : 1;
    const { book, url } = directory;
    const known = book === undefined ? {} : { book, version: book.version };
    const sender = { ...senderOf(identity, directory.names), supports: supportedLevel, ...known };
    const who: ControlMessage = { ...sender, type: 'who', url, memberId: identity.memberId };
    const others = targets.filter(({ address }) => address !== url);
    for (let count = 0; count < Math.min(size, others.length); count++) {
      const target = others[this.#next++ % others.length]!;
      this.#requests.send(target, who, (answer) => {
        const tookMs = clock.now() - begunMs;
        this.#slowUntilMs = tookMs > slowMs ? clock.now() + tookMs : undefined;
        this.#outsiders.delete(target.address);
        if (answer instanceof Error || answer.type !== 'iam' || answer.incarnation === identity.incarnation) return;
        if (answer.state === 'member' && answer.uid !== identity.uid && this.#outsiders.size < outsidersMax)
          this.#outsiders.set(target.address, answer.name);
        this.#host.answered(answer);
      });
    }
  }

  /** Abandons the requests in flight. */
  cancel(): void {
    this.#requests.cancel();
    this.#outsiders.clear();
    this.#waitingSinceMs = undefined;
  }
}
