import { CoterieError } from '@coterie/errors';
import type { NodeId, Random } from '@coterie/raft';
import { drawUid, type Founder, type Identity } from '../data-dir/identity.js';
import { senderOf, type ControlMessage, type ControlMessageOf, type Sender } from '../network/control-message.js';
import type { LinkDirectory } from '../network/link-directory.js';
import type { ProblemReport } from '../network/peer-problems.js';

/** The dependencies of a {@link Joiner}. `persist` is durable when it returns. */
export interface JoinerHost {
  readonly directory: LinkDirectory;
  readonly random: Random;
  now(): number;
  persist(identity: Identity): void;
  send(link: NodeId, message: ControlMessage): void;
  /** This peer is now a member: its log can be created and its Raft node started. */
  joined(identity: Identity): void;
  /** Reports a problem that needs an operator. Called repeatedly while the problem lasts. */
  problem(error: CoterieError, report: ProblemReport): void;
  /** Like `problem`, for one that may pass by itself. Calls keep waiting. */
  report(error: CoterieError, report: ProblemReport): void;
  /** This incarnation has been a member before, so the peer must start again with a new one. */
  renew(reason: CoterieError): void;
  /** The highest feature level that this build supports. */
  readonly supportedLevel: number;
  /** The cluster is known to exist: this peer neither bootstraps nor promises to. Default false. */
  readonly joinOnly?: boolean;
  readonly learner?: boolean | undefined;
  readonly zone?: string | undefined;
}

type Answer = ControlMessageOf<'iam'>;

/** A peer's answer expires after this long. */
const freshMs = 3000;
/** A received refusal is cut to this length before it is shown. */
const refusalMax = 500;

/**
 * Makes an empty data directory a member over the links of its static list, by bootstrapping or by joining.
 *
 * A second cluster cannot arise. Only the first name of the sorted list may bootstrap, and only after every listed peer
 * has durably promised to join this cluster's uid. A peer holds one promise at a time, and a member gives none. After a
 * bootstrap, each peer therefore holds that promise or is a member, and an empty peer joins the members. If the first
 * peer loses its disk before any other became a member, nothing was committed, because it alone is a minority. Promises
 * to its new incarnation then replace the old ones everywhere or have no effect: a single member blocks them.
 */
export class Joiner {
  readonly #host: JoinerHost;
  #identity: Identity;
  readonly #url: string;
  readonly #heard = new Map<string, { readonly message: Answer; readonly atMs: number }>();
  #done = false;
  /** Since when every check has found the quorum lost. */
  #lostSinceMs: number | undefined;
  /** Whether a member has reported a change of the members. The leader may then be missing from the static list. */
  changed = false;
  /** A member of a restored or recovered cluster that has called. A bootstrap would start a second cluster. */
  restored: Pick<ControlMessageOf<'who'>, 'name' | 'url'> | undefined;

  constructor(host: JoinerHost, identity: Identity, url: string) {
    this.#host = host;
    this.#identity = identity;
    this.#url = url;
  }

  get identity(): Identity {
    return this.#identity;
  }

  /** Polls the other peers and takes the next step that their answers allow. Called until this peer is a member. */
  tick(): void {
    if (this.#done) return;
    const { directory } = this.#host;
    for (const link of directory.others) this.#host.send(link.id, { ...this.#me(), type: 'who' });
    const member = this.#freshMember();
    if (member !== undefined) this.#requestJoin(member);
    else if (directory.self.id === 1 && this.#mayBootstrap) this.#bootstrap();
    else if (this.restored !== undefined && this.#host.joinOnly !== true && !this.changed) {
      const { name, url } = this.restored;
      const message = `'${name}' has a restored or recovered cluster, so this peer does not bootstrap one: restart it with cluster.join: ['${url}']`;
      const error = new CoterieError('ERR_NO_LEADER', { message });
      this.#host.report(error, { name: this.#identity.name, reason: 'not-admitted' });
    }
  }

  onControl(link: NodeId, message: ControlMessage): void {
    this.changed ||= message.state === 'member' && (message.version ?? 0) > 0;
    if (this.#done || !this.#sameList(message)) return;
    // Only answers are recorded. A `who` has fewer fields and must not replace one.
    if (message.type === 'iam') this.#heard.set(message.name, { message, atMs: this.#host.now() });
    if (message.type === 'who') this.#host.send(link, { ...this.#me(), type: 'iam', url: this.#url });
    else if ('to' in message && message.to !== this.#identity.incarnation) return;
    else if (message.type === 'promise') this.#onPromise(link, message.promiseUid);
    else if (message.type === 'joined') this.#onJoined(message);
    else if (message.type === 'refused') onRefused(this.#host, this.#identity, message);
  }

  get #mayBootstrap(): boolean {
    return this.#host.joinOnly !== true && !this.changed && this.restored === undefined;
  }

  #me(): Sender {
    const { directory, supportedLevel } = this.#host;
    return { ...senderOf(this.#identity, directory.names), supports: supportedLevel };
  }

  #sameList(message: ControlMessage): boolean {
    const { directory } = this.#host;
    const { name, names } = message;
    if (directory.isSameList(names)) return true;
    // The leader decides whether a peer with another list may join.
    if (!this.#mayBootstrap) return false;
    const text = `cluster.peers differs: here it lists ${directory.names.join(', ')}; on '${name}' it lists ${names.join(', ')}. Give every peer the same list`;
    const error = new CoterieError('ERR_INVALID_ARGUMENT', { message: text, argument: 'cluster.peers' });
    // If a member has this peer's list, the fault is the sender's alone.
    if (this.#freshMember() === undefined) this.#host.problem(error, { name, reason: 'other-list' });
    return false;
  }

  #fresh(name: string): Answer | undefined {
    const heard = this.#heard.get(name);
    return heard !== undefined && this.#host.now() - heard.atMs <= freshMs ? heard.message : undefined;
  }

  /** The most up-to-date member. One that lags may list members that were replaced long ago. */
  #freshMember(): Answer | undefined {
    let furthest: Answer | undefined;
    for (const { name } of this.#host.directory.others) {
      const message = this.#fresh(name);
      if (message?.state !== 'member' || message.uid === undefined) continue;
      if (furthest === undefined || (message.appliedIndex ?? 0) > (furthest.appliedIndex ?? 0)) furthest = message;
    }
    return furthest;
  }

  // --------------------------------------------------------------------------------------------------------- bootstrap

  /** Runs only on the first name of the list. */
  #bootstrap(): void {
    const { directory, random } = this.#host;
    const answers = directory.others.map((link) => this.#fresh(link.name));
    if (answers.some((answer) => answer === undefined)) return;
    if (this.#identity.uid === undefined) {
      // The uid is durable before it is sent, so a retry after a restart bootstraps the same cluster.
      this.#persist({ ...this.#identity, uid: drawUid(random) });
    }
    const uid = this.#identity.uid!;
    directory.others.forEach((link, i) => {
      if (answers[i]!.uid !== uid)
        this.#host.send(link.id, { ...this.#me(), type: 'promise', to: answers[i]!.incarnation, promiseUid: uid });
    });
    if (answers.some((answer) => answer!.uid !== uid || answer!.state !== 'promised')) return;
    const founders = directory.links.map((link): Founder => {
      if (link === directory.self) return { name: link.name, url: this.#url, incarnation: this.#identity.incarnation };
      const answer = this.#fresh(link.name)!;
      return { name: link.name, url: link.address, incarnation: answer.incarnation };
    });
    this.#finish({ ...this.#identity, memberId: directory.self.id, founders });
  }

  /** The answer is sent only after the promise is durable. */
  #onPromise(link: NodeId, uid: number): void {
    if (link !== 1 || this.#host.directory.self.id === 1 || !this.#mayBootstrap) return;
    if (this.#identity.uid !== uid) this.#persist({ ...this.#identity, uid });
    this.#host.send(link, { ...this.#me(), type: 'iam', url: this.#url });
  }

  // ----------------------------------------------------------------------------------------------------------- joining

  #requestJoin(member: Answer): void {
    const { supportedLevel } = this.#host;
    if ((member.featureLevel ?? 1) > supportedLevel) {
      this.#host.problem(
        new CoterieError('ERR_FEATURE_LEVEL', {
          message: `the cluster is at feature level ${member.featureLevel}, this build supports ${supportedLevel}: install a newer one`,
          level: member.featureLevel,
          supported: supportedLevel,
        }),
        { name: this.#identity.name, reason: 'not-admitted' },
      );
      return;
    }
    const founders = member.founders ?? [];
    const { name, incarnation, uid } = this.#identity;
    const place = founders.findIndex((f) => f.name === name && f.incarnation === incarnation);
    // The uid must match the current promise: a late message from a wiped founder must not undo a newer one.
    if (place >= 0 && uid === member.uid) {
      this.#finish({ ...this.#identity, memberId: place + 1, founders });
      return;
    }
    this.#checkQuorum(member);
    for (const link of this.#host.directory.others) {
      this.#host.send(link.id, { ...this.#me(), type: 'join', ...joinFields(this.#host), url: this.#url });
    }
  }

  #onJoined(message: ControlMessageOf<'joined'>): void {
    const identity = joinedIdentity(this.#identity, message, this.#url);
    if (identity !== undefined) this.#finish(identity);
  }

  /**
   * Reports a lost quorum: every listed peer has answered, and the members with intact disks are a minority. No new
   * cluster is bootstrapped, because the remaining disks may hold acknowledged writes.
   */
  #checkQuorum(member: Answer): void {
    const sinceMs = this.#lostSinceMs ?? this.#host.now();
    this.#lostSinceMs = undefined;
    const voters = (member.members ?? []).filter((m) => m.voter);
    const answers = this.#host.directory.others.map((link) => this.#fresh(link.name));
    if (voters.length === 0 || answers.some((answer) => answer === undefined)) return;
    // Nothing is known about the disks of voters that are not listed.
    if (voters.some(({ name }) => !this.#host.directory.names.includes(name))) return;
    // A leader implies a quorum, even if the member that was asked does not know it yet.
    if (answers.some((answer) => answer?.leader !== undefined)) return;
    // A member of another cluster was restored or recovered, and admits this peer once it leads.
    if (answers.some((answer) => answer?.state === 'member' && answer.uid !== member.uid)) return;
    // A founder that has not heard of the bootstrap is no member yet, but its disk is there.
    const intact = (name: string, incarnation: string): boolean =>
      answers.some((a) => a?.name === name && a.incarnation === incarnation);
    const lost = voters.filter((v) => !intact(v.name, v.incarnation)).map((v) => v.name);
    if (voters.length - lost.length > voters.length / 2) return;
    this.#lostSinceMs = sinceMs;
    // A needless recovery can lose writes, so the evidence must outlast any single answer: one may be a late message
    // from a former disk, or come from a member that has just restarted with an old list.
    if (this.#host.now() - sinceMs <= freshMs) return;
    this.#problem(
      `the cluster '${this.#identity.clusterId}' has lost its quorum: the disks of ${lost.join(', ')} are gone, ` +
        `${voters.length - lost.length} of ${voters.length} voters remain. Nothing was bootstrapped. Bring back the data directories ` +
        `of a majority; if they are gone for good, run 'coterie recover' on the best survivor (docs/operations/recovery.md)`,
      'wiped',
    );
  }

  // ------------------------------------------------------------------------------------------------------------ shared

  #persist(identity: Identity): void {
    this.#host.persist(identity);
    this.#identity = identity;
  }

  #finish(identity: Identity): void {
    this.#done = true;
    this.#identity = identity;
    this.#host.joined(identity);
  }

  /** Reports why this peer cannot become a member. */
  #problem(message: string, reason: ProblemReport['reason']): void {
    const error = new CoterieError('ERR_NO_LEADER', { message, retryable: true });
    this.#host.problem(error, { name: this.#identity.name, reason });
  }
}

/** What a join says about its sender. */
export function joinFields(
  host: JoinerHost,
): Pick<ControlMessageOf<'join'>, 'url' | 'unlisted' | 'hasList' | 'learner' | 'zone'> {
  const { directory, joinOnly, learner, zone } = host;
  return {
    url: directory.url,
    ...(joinOnly === true ? { unlisted: true } : {}),
    ...(directory.hasList ? {} : { hasList: false }),
    ...(learner === true ? { learner } : {}),
    ...(zone === undefined ? {} : { zone }),
  };
}

/** The identity of a peer that the leader has admitted. Nothing remains of a promise or of an earlier membership. */
export function joinedIdentity(
  { format, clusterId, name, incarnation, url: firstUrl }: Identity,
  { state, uid, memberId, founders, link, book }: ControlMessageOf<'joined'>,
  url: string,
): Identity | undefined {
  if (state !== 'member' || uid === undefined) return undefined;
  // The peer may have moved since the leader admitted it. It then has to update its record.
  const changed = link === undefined || book === undefined ? {} : { link, book, url: firstUrl ?? url };
  return { format, clusterId, name, incarnation, uid, memberId, founders, ...changed };
}

/** Handles the leader's refusal of a join. */
export function onRefused(host: JoinerHost, { name }: Identity, { reason, remedy }: ControlMessageOf<'refused'>): void {
  const error = new CoterieError('ERR_NO_LEADER', { message: reason.slice(0, refusalMax), retryable: true });
  if (remedy === 'renew') host.renew(error);
  else if (remedy === 'wait') host.report(error, { name, reason: 'not-admitted' });
  else host.problem(error, { name, reason: 'not-admitted' });
}
