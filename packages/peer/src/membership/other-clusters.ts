import { CoterieError, invariant } from '@coterie/errors';
import type { NodeId } from '@coterie/raft';
import { isRestoredUid } from '@coterie/session';
import type { Identity } from '../data-dir/identity.js';
import type { ControlMessage, ControlMessageOf } from '../network/control-message.js';
import { type MemberContext } from './member-context.js';

/** The dependencies of {@link OtherClusters}. */
export interface OtherClustersHost extends Pick<
  MemberContext,
  'identity' | 'directory' | 'now' | 'status' | 'problem'
> {
  /** Without it, what is known of other clusters lasts until the next start. */
  noteIdentity?(fields: Pick<Identity, 'replaces' | 'rivals'>): void;
  /** Whether the link is up. */
  reached(link: NodeId): boolean;
  /** Whether the latest attempt to connect to the peer has failed. */
  failed(link: NodeId): boolean;
  /** Whether this peer of another cluster answered the latest request to its address. */
  answers(name: string): boolean;
}

/** A peer that is a member of another cluster. */
interface Outsider {
  /** 0 if it answers only requests. */
  readonly link: NodeId;
  readonly uid: number;
  readonly heardAtMs: number;
  /** Set if its cluster was started separately and can accept writes: with one voter, or with several. */
  readonly rival: 'alone' | 'grown' | undefined;
}

/** An outsider still counts for this long after its last message, so that a reconnect does not let writes through. */
const reconnectMs = 3000;
/** After its start, a restored sole voter waits at most this long to hear from its listed peers. */
const firstAnswersMs = 2000;
/** The most outsiders, replaced clusters and rivals that are remembered, each. */
const rememberedMax = 64;

/**
 * Tracks and reports peers that belong to another cluster with the same id.
 *
 * Restoring one backup on several members gives each of them a cluster of its own. A restored sole voter refuses writes
 * beside such a rival, because it cannot know which one the operator will keep. The cluster that it replaced is not a
 * rival.
 */
export class OtherClusters {
  /** Why this member refuses writes. Undefined if it has no rival. */
  refusal: CoterieError | undefined;
  readonly #host: OtherClustersHost;
  /** By name. */
  readonly #outsiders = new Map<string, Outsider>();
  /** The uids of other clusters, as in {@link Identity}. */
  readonly #known: Record<'replaces' | 'rivals', readonly number[]>;
  readonly #startedAtMs: number;
  /** The links whose peer is known to be a rival or not. Undefined once writes need not wait for that. */
  #assessed: Set<NodeId> | undefined = new Set();

  constructor(host: OtherClustersHost) {
    this.#host = host;
    this.#known = { replaces: host.identity.replaces ?? [], rivals: host.identity.rivals ?? [] };
    this.#startedAtMs = host.now();
  }

  /** Whether writes must wait, because this member has just started and a listed peer may turn out to be a rival. */
  holdsWrites(): boolean {
    const [host, assessed] = [this.#host, this.#assessed];
    if (assessed === undefined) return false;
    const unknown = host.directory.others.some(
      ({ id, quiet }) => quiet !== true && !assessed.has(id) && !host.failed(id),
    );
    if (unknown && this.isRestoredAlone && host.now() - this.#startedAtMs < firstAnswersMs) return true;
    this.#assessed = undefined;
    return false;
  }

  /** Whether this member is the sole voter of a restored or recovered cluster. Only that gives way to a rival. */
  get isRestoredAlone(): boolean {
    if (!isRestoredUid(this.#host.identity.uid!)) return false;
    const { id, conf } = this.#host.status();
    return [...conf.voters, ...conf.votersOutgoing].every((voter) => voter === id);
  }

  /** Whether the peer on this link belonged to another cluster when it was last heard. */
  has(link: NodeId): boolean {
    return this.#outsiders.has(this.#host.directory.nameOfLink(link) ?? '');
  }

  /** @param link 0 for an authenticated request, or for the answer to a request */
  observe(link: NodeId, message: ControlMessage): void {
    const { name, uid, state, incarnation } = message;
    // A starting peer answers before it has read its directory.
    if (incarnation === '') return;
    const outside = state === 'member' && uid !== undefined && uid !== this.#host.identity.uid;
    const known = this.#outsiders.get(name);
    if (!outside || message.type === 'iam') this.#assessed?.add(link);
    if (!outside) this.#outsiders.delete(name);
    else if ((link !== 0 || message.type === 'iam') && (known !== undefined || this.#outsiders.size < rememberedMax)) {
      const before = known?.uid === uid ? known.rival : undefined;
      const rival = message.type === 'iam' ? this.#assess(uid, message, before) : before;
      this.#outsiders.set(name, { link: link || (known?.link ?? 0), uid, rival, heardAtMs: this.#host.now() });
    }
    if (outside && (message.type === 'who' || message.type === 'iam')) this.#report(message);
    if (outside || this.refusal !== undefined) this.update();
  }

  /** Called on every heartbeat. */
  update(): void {
    const host = this.#host;
    const alone = this.#outsiders.size > 0 && this.isRestoredAlone;
    const rivals: string[] = [];
    let grown = false;
    for (const [name, { link, uid, rival, heardAtMs }] of this.#outsiders) {
      invariant(uid !== host.identity.uid, 'a member of this cluster is not an outsider', { name, uid });
      const linked = host.directory.nameOfLink(link) === name;
      const present =
        (linked && host.reached(link)) || (alone && host.answers(name)) || host.now() - heardAtMs < reconnectMs;
      if (!present && !linked) this.#outsiders.delete(name);
      if (!present || !alone || rival === undefined || this.#known.replaces.includes(uid)) continue;
      rivals.push(name);
      grown ||= rival === 'grown';
    }
    const message = rivals.length === 0 ? undefined : refusalText(host.identity.name, rivals, grown);
    if (message !== this.refusal?.message)
      this.refusal =
        message === undefined ? undefined : new CoterieError('ERR_CORRUPT', { message, reason: 'second-cluster' });
  }

  /** Whether the sender's cluster is a rival. The first verdict is stored, because its members can change. */
  #assess(uid: number, message: ControlMessageOf<'iam'>, before: Outsider['rival']): Outsider['rival'] {
    const { name, leader, members = [] } = message;
    // Empty founders may bootstrap beside a restore. Early releases did not record which cluster a restore replaced.
    if (!isRestoredUid(uid) && this.#host.identity.replaces === undefined) return undefined;
    if (this.#known.replaces.includes(uid)) return undefined;
    // A backup names only the cluster that it came from, not one that an earlier restore of it started. That one shows
    // by having a member with this name, unless that was only announced or joined later.
    if (!this.#known.rivals.includes(uid)) {
      const named = members.some((member) => member.name === this.#host.identity.name && member.incarnation !== '');
      if (named && members.length > 1) {
        this.#remember('replaces', uid);
        return undefined;
      }
      // A sender without a leader may have yet to apply the join of that member.
      if (leader !== undefined) this.#remember('rivals', uid);
    }
    const voters = members.filter(({ voter }) => voter);
    if (voters.length === 1 && voters[0]!.name === name) return 'alone';
    // Leftovers without a quorum accept no writes. A known rival that is between two leaders soon will.
    if (voters.length > 1 && (leader !== undefined || before !== undefined)) return 'grown';
    return before;
  }

  #remember(kind: 'replaces' | 'rivals', uid: number): void {
    this.#known[kind] = [...this.#known[kind], uid].slice(-rememberedMax);
    if (isRestoredUid(this.#host.identity.uid!)) this.#host.noteIdentity?.(this.#known);
  }

  #report({ name, uid, url }: ControlMessageOf<'who' | 'iam'>): void {
    const own = this.#host.identity;
    const message =
      `'${name}' belongs to another cluster '${own.clusterId}' (uid ${uid}) than '${own.name}' (uid ${own.uid}): one of the two was ` +
      'restored, force-recovered or bootstrapped again. Stop the peer that should join the other, move its data ' +
      'directory aside, and start it with cluster.join';
    const error = new CoterieError('ERR_NO_LEADER', { message, retryable: false });
    this.#host.problem(error, { name, url, reason: 'other-founding' });
  }
}

function refusalText(self: string, rivals: readonly string[], grown: boolean): string {
  const list = (names: readonly string[]): string =>
    [...names]
      .sort()
      .map((name) => `'${name}'`)
      .join(', ');
  return grown
    ? `writes are refused because '${self}' was restored or recovered separately from ${list(rivals)}, whose cluster has other voters. ` +
        `To join them, stop this peer, empty the data directory of '${self}' and start it again. To keep its data, do that with them instead`
    : `writes are refused because ${list([self, ...rivals])} were each restored or recovered, and form separate clusters. ` +
        'Keep one of them. Stop all the others, empty their data directories and start them again';
}
