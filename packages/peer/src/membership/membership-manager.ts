import { CoterieError } from '@coterie/errors';
import type { CoreStatus, NodeId, TransportCaller } from '@coterie/raft';
import { senderOf, type ControlMessage, type ControlMessageOf, type Sender } from '../network/control-message.js';
import type { PeerProblems } from '../network/peer-problems.js';
import { removalsOf, wasRemoved } from '../network/removals.js';
import type { JoinRoute } from './admission.js';
import { FeatureLevelTracker, type FeatureLevelHost } from './feature-level-tracker.js';
import type { MemberChanges } from './member-changes.js';
import { type MemberContext } from './member-context.js';
import { OtherClusters, type OtherClustersHost } from './other-clusters.js';
import type { Reconnector } from './reconnector.js';
import { departure } from './replacement.js';
import type { RollbackDetector } from './rollback-detector.js';
import { SecondClusterCheck } from './sole-founder.js';

export interface MembershipHost
  extends
    FeatureLevelHost,
    Pick<MemberContext, 'send' | 'problem' | 'diverged'>,
    Pick<OtherClustersHost, 'noteIdentity'> {
  /** This member's id is no longer in the cluster's configuration. */
  removed(permanently: boolean): void;
  /** This member was dropped or its name has a newer id, so the peer must rejoin. */
  replaced(error: CoterieError): void;
  /** Without it, rolled-back disks are not detected. */
  readonly rollback?: RollbackDetector;
  /** Without it, joins are ignored and the configuration never changes. */
  readonly changes?: MemberChanges;
  /** Without it, only links are used. */
  readonly network?: {
    readonly reconnector: Reconnector;
    readonly problems: Pick<PeerProblems, 'reached' | 'faultOf'>;
    /** Whether a member responds to this leader. */
    answers(member: NodeId): boolean;
  };
}

type Answer = ControlMessageOf<'iam'>;

/** The interval at which a member polls the others, in heartbeats. */
const askEveryTicks = 10;

/**
 * The membership protocol of a running member. It answers other peers' control messages, reports misconfigured peers,
 * and detects its own removal. On the leader it also answers joins and raises the feature level.
 */
export class MembershipManager {
  readonly levels: FeatureLevelTracker;
  readonly #host: MembershipHost;
  readonly #otherClusters: OtherClusters;
  readonly #secondCluster: SecondClusterCheck;
  #ticks = 0;
  #leaderTicks = 0;
  #searchTicks = 0;
  #outsiderTicks = 0;

  /** Whether a leader was known since the peer opened, which proves that it was a member then. */
  #hadLeader = false;
  /** An answer that does not list this member. It is acted on after the rollback check. */
  #removalEvidence: Answer | undefined;

  constructor(host: MembershipHost) {
    this.#host = host;
    this.levels = new FeatureLevelTracker(host, () => this.#askAll());
    this.#otherClusters = new OtherClusters({
      ...host,
      reached: (link) => this.#reached(link),
      failed: (link) => (host.network?.problems.faultOf(link) ?? 'one-way') !== 'one-way',
      answers: (name) => host.network?.reconnector.reachesOutsider(name) === true,
    });
    this.#secondCluster = new SecondClusterCheck({ ...host, probe: (to) => host.network?.reconnector.probe(to) });
  }

  /** Why this member must refuse writes: another peer was restored separately. */
  get refusal(): CoterieError | undefined {
    return this.#otherClusters.refusal;
  }

  /** See {@link OtherClusters.holdsWrites}. */
  holdsWrites(): boolean {
    return this.#otherClusters.holdsWrites();
  }

  /** @param link 0 for the answer to a request */
  onControl(link: NodeId, message: ControlMessage): void {
    const { rollback, changes, directory, identity } = this.#host;
    if (changes?.stopIfFromBeforeGrowth() === true) return;
    if (message.type === 'iam' && this.#secondCluster.onAnswer(message)) return;
    if (link !== 0) {
      rollback?.onControl(link, message);
      changes?.onControl(link, message);
      this.#compareLists(message);
    }
    this.#otherClusters.observe(link, message);
    if (message.state !== 'member') this.#reportWiped(message);
    if (message.type === 'who') {
      this.#host.send(link, this.#describeSelf(message));
      this.#noteLevel(message);
    } else if (message.type === 'join') {
      const answer = this.#onJoin(message, { link });
      if (answer !== undefined) this.#host.send(link, answer);
    } else if (message.type === 'iam') {
      this.#onAnswer(message);
      this.levels.raiseIfAgreed();
    } else if (message.uid === identity.uid && (message.version ?? 0) > (directory.book?.version ?? 0)) this.#ask(link);
    this.#stopIfRemoved();
  }

  /** Answers a request. @param trusted whether the sender may be believed, and not only answered */
  onRequest(message: ControlMessage, { credential }: TransportCaller, trusted: boolean): ControlMessage {
    if (this.#host.changes?.stopIfFromBeforeGrowth() === true) return this.#describeSelf(message);
    if (message.type === 'who' && trusted) {
      this.#otherClusters.observe(0, message);
      this.#noteLevel(message);
    }
    // A certificate alone proves no membership: a client may have one from the same authority.
    if (message.type === 'who' && credential === 'cluster') this.#secondCluster.onCall(message);
    const answer = message.type === 'join' ? this.#onJoin(message, { credential }) : undefined;
    if (answer !== undefined) return answer;
    const description = this.#describeSelf(message);
    const leaderUrl = this.#host.directory.linkNamed(description.leader ?? '')?.address;
    return leaderUrl === undefined ? description : { ...description, leaderUrl };
  }

  /**
   * Called on every heartbeat.
   *
   * A member that has applied its own removal keeps running. The others may not know yet that the removal is committed,
   * and may need its vote and its log (etcd #10563). It stops once a voter has applied the removal too.
   */
  tick(): void {
    const status = this.#host.status();
    this.#hadLeader ||= status.leader !== 0;
    this.#host.rollback?.tick(status, (link) => this.#ask(link));
    this.#stopIfRemoved();
    this.#host.changes?.tick(status);
    this.#search(status);
    this.#askOutsiders(status);
    this.levels.tick(status);
    if (status.role === 'leader') {
      // A new leader polls on every heartbeat at first, because some of its links may not be up yet.
      const ticks = this.#leaderTicks++;
      if (ticks < askEveryTicks || ticks % askEveryTicks === 0) this.levels.raise();
    } else if (status.leader === 0 && this.#ticks++ % askEveryTicks === 0) this.#askAll();
  }

  /** This member became the leader. It raises the feature level now, because its process may end before a heartbeat. */
  elected(): void {
    this.#leaderTicks = 0;
    this.levels.raise();
  }

  #me(): Sender {
    const { identity, directory, supportedLevel } = this.#host;
    const version = directory.book === undefined ? {} : { version: directory.book.version };
    return { ...senderOf(identity, directory.names), supports: supportedLevel, ...version };
  }

  #describeSelf(asker: ControlMessage): Answer {
    const { directory, identity } = this.#host;
    const status = this.#host.status();
    const voters = new Set([...status.conf.voters, ...status.conf.votersOutgoing]);
    const { members, book } = directory;
    const leader = members.find((member) => member.id === status.leader);
    const id = asker.type === 'who' && asker.uid === identity.uid ? asker.memberId : undefined;
    // An older configuration may predate the asker, however long this log is: it may be a diverged copy.
    const isCurrent = directory.version >= (asker.version ?? 0);
    const missing = isCurrent && id !== undefined && !members.some((member) => member.id === id);
    // Voters that have all moved cannot find each other, but each finds the members that have not.
    const moved = leader === undefined ? directory.movedVoters((link) => this.#reached(link)) : [];
    return {
      ...this.#me(),
      ...(moved.length === 0 ? {} : { moved }),
      type: 'iam',
      url: directory.url,
      memberId: status.id,
      founders: identity.founders ?? [],
      members: members.map(({ id, name, incarnation }) => ({ id, name, incarnation, voter: voters.has(id) })),
      appliedIndex: status.applied,
      featureLevel: this.#host.featureLevel(),
      ...(leader === undefined ? {} : { leader: leader.name }),
      ...(book !== undefined && book.version > (asker.version ?? 0) ? { book } : {}),
      ...(missing ? { fate: [id, wasRemoved(removalsOf(members), asker.name, id) ? 'removed' : 'dropped'] } : {}),
    };
  }

  #onJoin(request: ControlMessageOf<'join'>, route: JoinRoute): ControlMessage | undefined {
    const { changes, identity, directory } = this.#host;
    const admission = changes?.leader.onJoin(request, route);
    const head = { ...this.#me(), to: request.incarnation };
    if (admission === undefined || 'edit' in admission) return undefined;
    if ('refusal' in admission) {
      const { refusal, remedy } = admission;
      // A listed peer keeps asking, so a passing obstacle needs no answer.
      if (remedy === 'wait' && 'link' in route) return undefined;
      return { ...head, type: 'refused', reason: `${identity.name}: ${refusal}`, ...(remedy && { remedy }) };
    }
    const { id: memberId } = admission.admitted;
    const { book } = directory;
    const link = book?.members.find(({ id }) => id === memberId)?.link;
    const changed = book === undefined || link === undefined ? {} : { book, link };
    return { ...head, type: 'joined', memberId, founders: identity.founders ?? [], ...changed };
  }

  /** Looks for members that the links do not reach, and reports this member's address to those that do not connect. */
  #search({ id, role, leader, conf }: CoreStatus): void {
    const { network, directory } = this.#host;
    const { book } = directory;
    const listed = book?.members.some((member) => member.id === id) !== false;
    const due = this.#searchTicks++ % askEveryTicks === 0;
    // The others have probably removed this member, and keep their links to it only briefly.
    if (!listed && leader !== 0) this.#askAll();
    if (network === undefined || !due) return;
    const { reconnector, problems } = network;
    const silent = book?.members.filter((m) => m.id !== id && m.incarnation !== '' && !network.answers(m.id)) ?? [];
    // A peer that was restored separately may have no link to this one.
    const strangers = this.#otherClusters.isRestoredAlone ? reconnector.strangers() : [];
    // A sole voter needs no other member, so it would not notice that its disk is from before the cluster grew.
    if (leader === 0 || !listed || (role === 'leader' && conf.voters.length === 1 && book === undefined))
      reconnector.search(strangers);
    else if (role === 'leader')
      reconnector.probe([...silent.map((m) => ({ name: m.name, address: directory.urlOf(m) })), ...strangers]);
    if (book !== undefined && leader !== 0)
      for (const link of directory.others) if (!link.quiet && !problems.reached(link.id)) this.#ask(link.id);
  }

  /**
   * Polls the connected peers that may belong to another cluster. Their Raft messages are dropped, so nothing else
   * reveals them while both clusters have a leader. The first polls are faster, so that a rival is found early.
   */
  #askOutsiders({ role, leader }: CoreStatus): void {
    const { directory, network } = this.#host;
    this.#otherClusters.update();
    if (leader === 0) return;
    const ticks = this.#outsiderTicks++;
    const due = ticks % askEveryTicks === 0;
    if (!due && ticks > askEveryTicks) return;
    for (const { id: link, quiet } of directory.others) {
      if (quiet === true || !this.#reached(link)) continue;
      const member = directory.memberOfLink(link);
      const silent = due && role === 'leader' && member !== undefined && network?.answers(member) === false;
      if (member === undefined || silent || this.#otherClusters.has(link)) this.#ask(link);
    }
  }

  #reached(link: NodeId): boolean {
    return this.#host.network?.problems.reached(link) === true;
  }

  /** A member that starts asks the others at once. It may be gone again before the leader's next poll. */
  #noteLevel({ state, uid, name, incarnation, supports }: ControlMessage): void {
    const member = this.#host.directory.members.find((each) => each.name === name && each.incarnation === incarnation);
    if (state !== 'member' || uid !== this.#host.identity.uid || member === undefined || supports === undefined) return;
    this.levels.record(member.id, supports);
    this.levels.raiseIfAgreed();
  }

  /** Asks a member for a sign of life. */
  ping(member: NodeId): void {
    const link = this.#host.directory.linkOfMember(member);
    if (link !== undefined) this.#ask(link);
  }

  #askAll(): void {
    for (const link of this.#host.directory.others) this.#ask(link.id);
  }

  #ask(link: NodeId): void {
    const { directory, identity } = this.#host;
    const details = directory.book === undefined ? {} : { url: directory.url, memberId: identity.memberId! };
    this.#host.send(link, { ...this.#me(), type: 'who', ...details });
  }

  /** Without a leader, a wiped peer cannot be admitted, and the survivors may wait for its vote in vain. */
  #reportWiped({ name, incarnation }: ControlMessage): void {
    const former = this.#host.directory.members.filter((member) => member.name === name);
    if (this.#host.status().leader !== 0 || former.length === 0) return;
    // A starting peer answers without an incarnation until it has read its directory.
    if (incarnation === '' || former.some((member) => member.incarnation === incarnation)) return;
    const message =
      'its data directory is new, so it cannot vote until a majority of members with intact data admits it: bring the old ' +
      'directory back, or see docs/operations/recovery.md';
    this.#host.problem(new CoterieError('ERR_NO_LEADER', { message }), { name, reason: 'wiped' });
  }

  /**
   * A member always has the founders' list. An empty directory can start with another, and is admitted only if it was
   * added.
   */
  #compareLists({ name, names }: ControlMessage): void {
    const { directory } = this.#host;
    if (directory.isSameList(names) || directory.book !== undefined) return;
    const here = directory.names.join(', ');
    const message = `its cluster.peers lists ${names.join(', ')}, but this peer's lists ${here}: give it this list`;
    const error = new CoterieError('ERR_INVALID_ARGUMENT', { message, argument: 'cluster.peers' });
    this.#host.problem(error, { name, reason: 'other-list' });
  }

  /** Looks for evidence of removal: a member that has applied at least as much and does not list this one. */
  #onAnswer(message: Answer): void {
    const status = this.#host.status();
    if (message.state !== 'member' || message.uid === undefined || message.members === undefined) return;
    if (message.uid !== this.#host.identity.uid) return;
    if (message.memberId !== undefined) this.levels.record(message.memberId, message.supports);
    // A member's id is the index of the entry that added it. A sender that has applied less cannot know it yet.
    if ((message.appliedIndex ?? 0) < Math.max(status.id, status.applied) || message.members.length === 0) return;
    // A learner takes no part in elections, so the voters may still need this member's vote, unless it has none.
    const mayVote = status.conf.voters.length > 0 && !status.conf.learners.includes(status.id);
    if (mayVote && message.members.some((m) => m.id === message.memberId && !m.voter)) return;
    if (!message.members.some((m) => m.id === status.id)) this.#removalEvidence = message;
  }

  /**
   * Waits for the rollback check, because no data may be discarded if the others have a different history.
   *
   * A peer that was a member while it ran has been replaced by another process with its name. It stops and does not
   * rejoin.
   */
  #stopIfRemoved(): void {
    const { rollback, identity, directory } = this.#host;
    if (this.#removalEvidence?.members === undefined || rollback?.comparing === true) return;
    const next = departure(identity, this.#removalEvidence, directory.book?.version ?? 0, this.#hadLeader);
    this.#removalEvidence = undefined;
    if (next === undefined) return;
    if ('stop' in next) this.#host.removed(next.stop === 'permanently');
    else this.#host.replaced(next.rejoin);
  }
}
