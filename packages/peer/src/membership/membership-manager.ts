import { CoterieError } from '@coterie/errors';
import type { NodeId } from '@coterie/raft';
import { senderOf, type ControlMessage, type ControlMessageOf, type Sender } from '../network/control-message.js';
import type { ProblemReport } from '../network/peer-problems.js';
import { FeatureLevelTracker, type FeatureLevelHost } from './feature-level-tracker.js';
import { acceptJoin, promoteLearner, type ChangeHost } from './member-changes.js';
import { replacement } from './replacement.js';
import type { RollbackDetector } from './rollback-detector.js';

export interface MembershipHost extends ChangeHost, FeatureLevelHost {
  readonly url: string;
  send(link: NodeId, message: ControlMessage): void;
  /** This member's id is no longer in the cluster's configuration. */
  removed(): void;
  /** This member's name has a newer id, so the peer must rejoin. */
  replaced(error: CoterieError): void;
  /** Reports a problem that needs an operator. Called repeatedly while the problem lasts. */
  problem(error: CoterieError, report: ProblemReport): void;
  /** Without it, rolled-back disks are not detected. */
  readonly rollback?: RollbackDetector;
}

type Answer = ControlMessageOf<'iam'>;

/** The interval at which a member polls the others, in heartbeats. */
const askEveryTicks = 10;

/**
 * The membership protocol of a running member. It answers other peers' control messages, reports misconfigured peers,
 * and detects its own removal. On the leader it also accepts joins, promotes learners and raises the feature level.
 */
export class MembershipManager {
  readonly levels: FeatureLevelTracker;
  readonly #host: MembershipHost;
  #ticks = 0;
  #leaderTicks = 0;

  /** Whether a leader was known since the peer opened, which proves that it was a member then. */
  #hadLeader = false;
  /** An answer that does not list this member. It is acted on after the rollback check. */
  #removalEvidence: Answer | undefined;

  constructor(host: MembershipHost) {
    this.#host = host;
    this.levels = new FeatureLevelTracker(host, () => this.#askAll());
  }

  onControl(link: NodeId, message: ControlMessage): void {
    this.#host.rollback?.onControl(link, message);
    this.#compareLists(message);
    if (message.state !== 'member') this.#reportWiped(message);
    if (message.type === 'who') {
      this.#host.send(link, this.#iam());
      if (message.state === 'member' && message.uid !== this.#host.identity.uid) this.#reportOtherCluster(message);
      else this.#noteLevel(message);
    } else if (message.type === 'join') this.#onJoin(link, message);
    else if (message.type === 'iam') {
      this.#onAnswer(message);
      this.levels.raiseIfAgreed();
    }
    this.#stopIfRemoved();
  }

  /**
   * Called on every heartbeat.
   *
   * A member that has applied its own removal keeps running. The others may not know yet that the removal is committed,
   * and may need its vote and its log (etcd #10563). It stops once another member has applied the removal too.
   */
  tick(): void {
    const status = this.#host.status();
    this.#hadLeader ||= status.leader !== 0;
    this.#host.rollback?.tick(status, (link) => this.#ask(link));
    this.#stopIfRemoved();
    if (status.role === 'leader') {
      promoteLearner(this.#host, status);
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
    return { ...senderOf(identity, directory.names), supports: supportedLevel };
  }

  #iam(): ControlMessage {
    const status = this.#host.status();
    const voters = new Set([...status.conf.voters, ...status.conf.votersOutgoing]);
    const members = this.#host.directory.members;
    const leader = members.find((member) => member.id === status.leader)?.name;
    return {
      ...this.#me(),
      type: 'iam',
      url: this.#host.url,
      memberId: status.id,
      founders: this.#host.identity.founders ?? [],
      members: members.map(({ id, name, incarnation }) => ({ id, name, incarnation, voter: voters.has(id) })),
      appliedIndex: status.applied,
      featureLevel: this.#host.featureLevel(),
      ...(leader === undefined ? {} : { leader }),
    };
  }

  #onJoin(link: NodeId, request: ControlMessageOf<'join'>): void {
    const answer = acceptJoin(this.#host, request);
    if (answer !== undefined) this.#host.send(link, { ...this.#me(), ...answer, to: request.incarnation });
  }

  /** A member that starts asks the others at once. It may be gone again before the leader's next poll. */
  #noteLevel({ state, name, incarnation, supports }: ControlMessage): void {
    const member = this.#host.directory.members.find((each) => each.name === name && each.incarnation === incarnation);
    if (state !== 'member' || member === undefined || supports === undefined) return;
    this.levels.record(member.id, supports);
    this.levels.raiseIfAgreed();
  }

  #askAll(): void {
    for (const link of this.#host.directory.others) this.#ask(link.id);
  }

  #ask(link: NodeId): void {
    this.#host.send(link, { ...this.#me(), type: 'who' });
  }

  /** Without a leader, a wiped peer cannot be admitted, and the survivors may wait for its vote in vain. */
  #reportWiped({ name, incarnation }: ControlMessage): void {
    const former = this.#host.directory.members.filter((member) => member.name === name);
    if (this.#host.status().leader !== 0 || former.length === 0) return;
    if (former.some((member) => member.incarnation === incarnation)) return;
    const message =
      'its data directory is new, so it cannot vote until a majority of members with intact data admits it: bring the old ' +
      'directory back, or see docs/recovery.md';
    this.#host.problem(new CoterieError('ERR_NO_LEADER', { message }), { name, reason: 'wiped' });
  }

  /** A member always has the founders' list. An empty directory can start with another, and is never admitted. */
  #compareLists({ name, names }: ControlMessage): void {
    const { directory } = this.#host;
    if (directory.isSameList(names)) return;
    const here = directory.names.join(', ');
    const message = `its cluster.peers lists ${names.join(', ')}, but this peer's lists ${here}: give it this list`;
    const error = new CoterieError('ERR_INVALID_ARGUMENT', { message, argument: 'cluster.peers' });
    this.#host.problem(error, { name, reason: 'other-list' });
  }

  /** Two clusters share an id and a list: one was force-recovered, or bootstrapped while the other was down. */
  #reportOtherCluster(message: ControlMessage): void {
    const { clusterId, name, uid } = this.#host.identity;
    this.#host.problem(
      new CoterieError('ERR_NO_LEADER', {
        message:
          `'${message.name}' belongs to another cluster '${clusterId}' (uid ${message.uid}) than '${name}' (uid ${uid}): one of the two was ` +
          'force-recovered or bootstrapped again. Empty the data directory of the peer that should join the other',
        retryable: false,
      }),
      { name: message.name, reason: 'other-founding' },
    );
  }

  /** Looks for evidence of removal: a member that has applied at least as much and does not list this one. */
  #onAnswer(message: Answer): void {
    const status = this.#host.status();
    if (message.state !== 'member' || message.uid === undefined || message.members === undefined) return;
    if (message.uid !== this.#host.identity.uid) {
      this.#reportOtherCluster(message);
      return;
    }
    if (message.memberId !== undefined) this.levels.record(message.memberId, message.supports);
    // A member's id is the index of the entry that added it. A sender that has applied less cannot know it yet.
    if ((message.appliedIndex ?? 0) < Math.max(status.id, status.applied) || message.members.length === 0) return;
    if (!message.members.some((m) => m.id === status.id)) this.#removalEvidence = message;
  }

  /**
   * Waits for the rollback check, because no data may be discarded if the others have a different history.
   *
   * A peer that was a member while it ran has been replaced by another process with its name. It stops and does not
   * rejoin.
   */
  #stopIfRemoved(): void {
    const { rollback, identity, supportedLevel } = this.#host;
    if (this.#removalEvidence?.members === undefined || rollback?.comparing === true) return;
    const why = this.#hadLeader ? undefined : replacement(identity, this.#removalEvidence.members, supportedLevel);
    this.#removalEvidence = undefined;
    if (why === undefined) this.#host.removed();
    else this.#host.replaced(why);
  }
}
