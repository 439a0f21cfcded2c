import type { LinkFault, LinkFaultReason, TransportPeer } from '@coterie/raft';
import { isLoopback } from '@coterie/transport-ws/parts';
import { parseUrl } from '@coterie/system';
import { peersMax } from '../options/check-options.js';
import type { LinkDirectory } from './link-directory.js';

/** The facts that a remedy may mention. */
export interface ProblemContext {
  readonly directory: LinkDirectory;
  /** The address in a peer's member record, if it has one. */
  recordedUrl(name: string): string | undefined;
}

/** Whether `cluster.peers` alone describes the cluster. It does not after a membership change, or with discovery. */
export function isStatic({ book, listed }: LinkDirectory): boolean {
  return book === undefined && Object.keys(listed).length > 0;
}

/** Describes a link's fault and its remedy, as a clause that follows the peer's name. */
export function problemText(peer: TransportPeer, fault: LinkFault, context: ProblemContext): string {
  if (fault.reason === 'other-list') return otherList(peer, fault, context);
  const unlisted = !isStatic(context.directory) && !Object.hasOwn(context.directory.listed, peer.name);
  if (unlisted && addressFaults.has(fault.reason))
    return `${fault.detail}: start '${peer.name}', correct its address with members.update, or remove it with members.remove`;
  const remedy = remedies[fault.reason](peer, context, fault);
  return `${fault.detail}${addressHint(peer, fault, context)}: ${remedy}`;
}

/** Describes a measured wait and its remedy. */
export const slowTexts = {
  disk: (ms: number): string => `its disk took at least ${ms} ms for a log write: use a faster or less busy disk`,
  loop: (ms: number): string => `its event loop was blocked for at least ${ms} ms: check synchronous work and CPU load`,
  link: (ms: number): string => `a ping to it took at least ${ms} ms: the link is slow, or that process is overloaded`,
  dial: (ms: number): string => `it responded before, but not within ${ms} ms: it is frozen, or it or its link is slow`,
};

type Remedy = (peer: TransportPeer, context: ProblemContext, fault: LinkFault) => string;

const remedies: Readonly<Record<Exclude<LinkFaultReason, 'other-list'>, Remedy>> = {
  refused: (peer, _, { callsFrom }) => {
    if (callsFrom !== undefined)
      return 'correct its address in cluster.peers, or call listen() on the server that it is attached to';
    const start = `start '${peer.name}', or correct its address in cluster.peers`;
    // The default host is a common mistake in containers.
    return onThisMachine(peer) ? start : `${start}; it listens only on 127.0.0.1 unless its listen.host is set`;
  },
  unresolved: ({ name }) => `correct the host of '${name}' in cluster.peers, or make that host name resolvable`,
  'no-answer': ({ name }) => `look for a firewall or a host that is down, or correct the address of '${name}'`,
  http: ({ name }, _, { status }) => {
    if (status === 403)
      return `it serves only loopback until '${name}' has TLS and a cluster.secret, or cluster.insecure`;
    if (status === 503) return 'it has too many pending connections; retrying';
    return `the address of '${name}' in cluster.peers must end in its listen.path, on the server that it was given`;
  },
  foreign: ({ name }, _, { silentMs }) =>
    (silentMs === undefined ? '' : 'either side may be starting or overloaded. If this lasts, ') +
    `correct the address of '${name}' in cluster.peers; use wss:// if its server uses HTTPS`,
  tls: ({ name }) =>
    "set listen.tls to 'secret' on all peers, or on none. Without it, " +
    'each peer needs a certificate for its name or the host of its address, issued by a CA in the ' +
    `other's listen.tls.caFile; if the server of '${name}' does not use TLS, its address must begin with ws://`,
  'other-version': () => 'run builds of Coterie that share a protocol version',
  'other-cluster': ({ name }) =>
    `set the same cluster.id on both, or correct the address of '${name}' if it is another cluster's`,
  misdirected: (_, { directory }) =>
    `compare cluster.peers on both sides (here ${addresses(directory)}), and the name under which each process is opened`,
  'not-admitted': () => 'give it the same cluster.secret; with certificates, also one for its name or host',
  'name-taken': () =>
    'was its data directory copied, or was it started twice? Each process needs its own name and directory',
  'one-way': ({ name }, { directory }) =>
    isStatic(directory)
      ? `cluster.peers of '${name}' must list '${directory.self.name}' at an address that it can reach; this peer advertises ${directory.url}`
      : `'${name}' must be able to reach this peer, which advertises ${directory.url}`,
  'not-listening': () => 'call its listen()',
  certificate: () => 'renew it; the files in listen.tls are reloaded every minute',
  dropped: ({ name }) => `see the log of '${name}' for the cause`,
};

/**
 * A peer with a different numbering is refused before it sends its list. The handshake still reveals the positions of
 * two names in that list.
 */
function otherList(peer: TransportPeer, { detail, ids }: LinkFault, { directory }: ProblemContext): string {
  if (!isStatic(directory))
    return 'it does not know this peer as a member: one of the two has missed a membership change, or it was wiped';
  const here = directory.names.join(', ');
  if (ids === undefined || Math.max(ids.peer, ids.self) > peersMax)
    return `${detail}: cluster.peers must list the same names everywhere (here ${here})`;
  const places = Array.from({ length: Math.max(ids.peer, ids.self) }, () => '?');
  places[ids.peer - 1] = peer.name;
  places[ids.self - 1] = directory.self.name;
  return `its cluster.peers lists ${places.join(', ')} and perhaps more, but this peer's lists ${here}: list the same names everywhere`;
}

/** Faults that a wrong address can cause. */
const addressFaults = new Set<LinkFaultReason>([
  'refused',
  'unresolved',
  'no-answer',
  'http',
  'foreign',
  'misdirected',
]);

/** Hints at the peer's actual address. */
function addressHint(peer: TransportPeer, { reason, callsFrom }: LinkFault, context: ProblemContext): string {
  const recorded = addressFaults.has(reason) ? context.recordedUrl(peer.name) : undefined;
  const calls = callsFrom === undefined ? '' : `, although '${peer.name}' is up and connects from ${callsFrom}`;
  const moved =
    recorded === undefined || withoutScheme(recorded) === withoutScheme(peer.address)
      ? ''
      : ` (it joined the cluster at ${recorded})`;
  return calls + moved;
}

/** The scheme is ignored, because it changes when a cluster moves to TLS. */
function withoutScheme(address: string): string {
  return address.replace(/^wss?:/i, '');
}

function addresses({ links }: LinkDirectory): string {
  return links.map(({ name, address }) => `${name}: ${address}`).join(', ');
}

function onThisMachine({ address }: TransportPeer): boolean {
  return isLoopback(parseUrl(address)?.hostname ?? '');
}
