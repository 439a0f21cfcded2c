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
  /** This member's id is no longer in the cluster that others know. */
  removed(): void;
  /** Its name has had another id since this disk was written: it must begin anew. */
  replaced(error: CoterieError): void;
  /** A peer does not fit, which only a person can mend. Said again for as long as it is so. */
  problem(error: CoterieError, report: ProblemReport): void;
  /** Compares the disks of members. Left out in tests of the rest. */
  readonly rollback?: RollbackDetector;
}

type Answer = ControlMessageOf<'iam'>;

/** A member without a leader asks the others so seldom, in heartbeats. */
const askEveryTicks = 10;

/**
 * A member's side of enrolment: it tells the newcomers who it is, and the leader lets them in.
 *
 * A wiped disk joins as a new learner and, once it has caught up, one joint change makes it a voter and removes the id
 * that its name had before: the quorum never counts a member that has forgotten what it voted.
 */
export class MembershipManager {
  readonly levels: FeatureLevelTracker;
  readonly #host: MembershipHost;
  #ticks = 0;
  #leaderTicks = 0;

  /** It has had a leader since it was opened, so it was a member then. */
  #hadLeader = false;
  /** Our id is not in this answer, which waits until the disks are compared. */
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
   * On every heartbeat. A leader swaps learners that have caught up for the member their name had before.
   *
   * One that has applied its own removal goes on nevertheless: the others may not know yet that it is committed, and
   * may need its vote and its log to get there (etcd #10563). It ends when one of them says that it has applied it too.
   */
  tick(): void {
    const status = this.#host.status();
    this.#hadLeader ||= status.leader !== 0;
    this.#host.rollback?.tick(status, (link) => this.#ask(link));
    this.#stopIfRemoved();
    if (status.role === 'leader') {
      promoteLearner(this.#host, status);
      // A new leader asks on every heartbeat at first: some of its links may not be up yet.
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

  /** Without a leader nobody lets a wiped disk in again, and the survivors may wait for its vote in vain. */
  #reportWiped({ name, incarnation }: ControlMessage): void {
    const former = this.#host.directory.members.filter((member) => member.name === name);
    if (this.#host.status().leader !== 0 || former.length === 0) return;
    if (former.some((member) => member.incarnation === incarnation)) return;
    const message =
      'its data directory is new, so it cannot vote until a majority of members with intact data admits it: bring the old ' +
      'directory back, or see docs/recovery.md';
    this.#host.problem(new CoterieError('ERR_NO_LEADER', { message }), { name, reason: 'wiped' });
  }

  /** A member can only be started with the founders' list; an empty directory with any, and it is never let in. */
  #compareLists({ name, names }: ControlMessage): void {
    const { directory } = this.#host;
    if (directory.isSameList(names)) return;
    const here = directory.names.join(', ');
    const message = `its cluster.peers lists ${names.join(', ')}, but this peer's lists ${here}: give it this list`;
    const error = new CoterieError('ERR_INVALID_ARGUMENT', { message, argument: 'cluster.peers' });
    this.#host.problem(error, { name, reason: 'other-list' });
  }

  /** Two clusters of one id and one list: one was recovered by force, or founded while the other was away. */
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

  /** A member of our cluster that has applied all that we have, and in whose configuration our id does not stand. */
  #onAnswer(message: Answer): void {
    const status = this.#host.status();
    if (message.state !== 'member' || message.uid === undefined || message.members === undefined) return;
    if (message.uid !== this.#host.identity.uid) {
      this.#reportOtherCluster(message);
      return;
    }
    if (message.memberId !== undefined) this.levels.record(message.memberId, message.supports);
    // Our id is the index of the entry that added us: whoever has not applied that far cannot know us yet.
    if ((message.appliedIndex ?? 0) < Math.max(status.id, status.applied) || message.members.length === 0) return;
    if (!message.members.some((m) => m.id === status.id)) this.#removalEvidence = message;
  }

  /**
   * Not before the disks are compared: where the others have another history, nothing of ours may be given up.
   *
   * Whoever was a member while it ran was replaced by another process of its name, and makes room for that.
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
