import { CoterieError } from '@coterie/errors';
import type { CoreStatus, NodeId, ChangeResult, ConfChange } from '@coterie/raft';
import type { Identity } from '../data-dir/identity.js';
import { decodeControl, encodeControl, type ControlMessage } from '../network/control-message.js';
import type { LinkDirectory } from '../network/link-directory.js';
import type { Objection } from '../network/peer-problems.js';
import { encodeMember } from '../network/member-record.js';
import type { Recall } from './rollback-detector.js';
import { replacement } from './replacement.js';
import { SupportedLevels } from './feature-level-tracker.js';

/** What the admission needs of its member. */
export interface AdmissionHost {
  readonly directory: LinkDirectory;
  readonly identity: Identity;
  readonly url: string;
  status(): CoreStatus;
  change(change: ConfChange, records: readonly (Uint8Array | undefined)[]): ChangeResult;
  send(link: NodeId, bytes: Uint8Array): void;
  /** This member's id is no longer in the cluster that others know. */
  removed(): void;
  /** Its name has had another id since this disk was written: it must begin anew. */
  replaced(error: CoterieError): void;
  /** A peer does not fit, which only a person can mend. Said again for as long as it is so. */
  problem(error: CoterieError, objection: Objection): void;
  now(): number;
  /**
   * The highest feature level that this member takes part in: what its build knows, or less where that is held. Nobody
   * raises the cluster above what a member says here. It may be higher already.
   */
  readonly supportedLevel: number;
  /** The level in force here. */
  featureLevel(): number;
  /** Compares the disks of members. Left out in tests of the rest. */
  readonly recall?: Recall;
  /** Every member knows this level: propose it. */
  raiseLevel(level: number, members: readonly NodeId[]): void;
}

/**
 * A learner this close to the commit index is promoted (etcd asks for 90 % of the leader's log; a bound in entries says
 * more).
 */
const caughtUpEntries = 1000;

type Answer = ControlMessage & { readonly type: 'iam' };

/** Earlier ids of a name that one change removes: far more than there are, and fewer than a change may have steps. */
const removalsMax = 100;

/** A member without a leader asks the others so seldom, in heartbeats. */
const askEveryTicks = 10;

/**
 * A member's side of enrolment: it tells the newcomers who it is, and the leader lets them in.
 *
 * A wiped disk joins as a new learner and, once it has caught up, one joint change makes it a voter and removes the id
 * that its name had before: the quorum never counts a member that has forgotten what it voted.
 */
export class Admission {
  readonly #host: AdmissionHost;
  #ticks = 0;
  #leaderTicks = 0;
  readonly #levels = new SupportedLevels();
  /** It has had a leader since it was opened, so it was a member then. */
  #led = false;
  /** Our id is not in this answer, which waits until the disks are compared. */
  #missing: Answer | undefined;

  constructor(host: AdmissionHost) {
    this.#host = host;
  }

  onControl(link: NodeId, bytes: Uint8Array): void {
    const message = decodeControl(bytes);
    if (message === undefined || this.#host.directory.nameOfLink(link) !== message.name) return;
    this.#host.recall?.onControl(link, message);
    this.#compareLists(message);
    if (message.state !== 'member') this.#missMember(message);
    if (message.type === 'who') {
      this.#host.send(link, encodeControl(this.#iam()));
      if (message.state === 'member' && message.uid !== this.#host.identity.uid) this.#meetStranger(message);
      else this.#noteLevel(message);
    } else if (message.type === 'join') this.#join(link, message);
    else if (message.type === 'iam') {
      this.#compare(message);
      this.#raiseIfAgreed();
    }
    this.#endIfMissing();
  }

  /**
   * On every heartbeat. A leader swaps learners that have caught up for the member their name had before.
   *
   * One that has applied its own removal goes on nevertheless: the others may not know yet that it is committed, and
   * may need its vote and its log to get there (etcd #10563). It ends when one of them says that it has applied it too.
   */
  tick(): void {
    const status = this.#host.status();
    this.#led ||= status.leader !== 0;
    this.#host.recall?.tick(status, (link) => this.#ask(link));
    this.#endIfMissing();
    if (status.role === 'leader') {
      this.#promote(status);
      // A new leader asks on every heartbeat at first: some of its links may not be up yet.
      const ticks = this.#leaderTicks++;
      if (ticks < askEveryTicks || ticks % askEveryTicks === 0) this.#raise();
    } else if (status.leader === 0 && this.#ticks++ % askEveryTicks === 0) this.#askAll();
  }

  /** This member became the leader. It raises the feature level now, because its process may end before a heartbeat. */
  elected(): void {
    this.#leaderTicks = 0;
    this.#raise();
  }

  #me(): Pick<ControlMessage, 'name' | 'incarnation' | 'names' | 'supports'> & { state: 'member'; uid: number } {
    const { name, incarnation, uid } = this.#host.identity;
    return {
      name,
      incarnation,
      state: 'member',
      uid: uid!,
      names: this.#host.directory.names,
      supports: this.#host.supportedLevel,
    };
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

  #join(link: NodeId, message: ControlMessage & { type: 'join' }): void {
    const { directory, identity } = this.#host;
    const status = this.#host.status();
    if (status.role !== 'leader') return;
    const refuse = (reason: string): void =>
      this.#host.send(
        link,
        encodeControl({
          ...this.#me(),
          type: 'refused',
          to: message.incarnation,
          reason: `${identity.name}: ${reason}`,
        }),
      );
    if (!directory.isSameList(message.names)) {
      refuse(`the static list here is ${directory.names.join(', ')}`);
      return;
    }
    if ((message.supports ?? 1) < this.#host.featureLevel()) {
      refuse(`the cluster is at feature level ${this.#host.featureLevel()}, your build knows ${message.supports ?? 1}`);
      return;
    }
    const present = this.#host.directory.members.find(
      (m) => m.name === message.name && m.incarnation === message.incarnation,
    );
    if (present !== undefined) {
      const joined = {
        ...this.#me(),
        type: 'joined',
        to: message.incarnation,
        memberId: present.id,
        founders: identity.founders ?? [],
      } as const;
      this.#host.send(link, encodeControl(joined));
      return;
    }
    if (this.#someoneAlive(message.name, status)) return;
    const record = encodeMember({ name: message.name, url: message.url, incarnation: message.incarnation });
    // Whoever loses its disk again and again before it has caught up leaves one learner behind, not one each time.
    const stale = this.#host.directory.members.filter(
      (m) => m.name === message.name && status.conf.learners.includes(m.id),
    );
    const steps = [
      { op: 'addLearner', id: 0 } as const,
      ...stale.slice(0, removalsMax).map((m) => ({ op: 'remove', id: m.id }) as const),
    ];
    // A refusal (another change is under way) needs no answer: the newcomer asks again.
    this.#host.change({ transition: 'auto', steps }, [record]);
  }

  /**
   * While the earlier owner of a name still answers, a newcomer of that name is a mistake of configuration; it may also
   * just have died.
   */
  #someoneAlive(name: string, status: CoreStatus): boolean {
    const ids = new Set(this.#host.directory.members.filter((m) => m.name === name).map((m) => m.id));
    return ids.has(status.id) || status.progress.some((p) => ids.has(p.id) && p.recentActive);
  }

  #promote(status: CoreStatus): void {
    const members = this.#host.directory.members;
    for (const progress of status.progress) {
      if (
        !progress.learner ||
        !progress.recentActive ||
        progress.match + caughtUpEntries < status.commit ||
        progress.match === 0
      )
        continue;
      const learner = members.find((m) => m.id === progress.id);
      if (learner === undefined) continue;
      const earlier = members.filter((m) => m.name === learner.name && m.id < learner.id);
      // A still newer incarnation of the name waits as well: that one is to be promoted, not this one.
      if (members.some((m) => m.name === learner.name && m.id > learner.id)) continue;
      // An owner of the name that has come back is not replaced behind its back.
      if (earlier.some((m) => status.progress.some((p) => p.id === m.id && p.recentActive))) continue;
      const steps = [
        { op: 'addVoter', id: learner.id } as const,
        ...earlier.slice(0, removalsMax).map((m) => ({ op: 'remove', id: m.id }) as const),
      ];
      this.#host.change({ transition: 'auto', steps }, []);
      return;
    }
  }

  /** Raises the feature level if all members are known to support a higher one, and asks them otherwise. */
  #raise(): void {
    if (this.#host.featureLevel() < this.#host.supportedLevel && !this.#raiseIfAgreed()) this.#askAll();
  }

  /** A member that starts asks the others at once. It may be gone again before the leader's next round of questions. */
  #noteLevel({ state, name, incarnation, supports }: ControlMessage): void {
    const member = this.#host.directory.members.find((each) => each.name === name && each.incarnation === incarnation);
    if (state !== 'member' || member === undefined || supports === undefined) return;
    this.#levels.heard(member.id, supports, this.#host.now());
    this.#raiseIfAgreed();
  }

  /** @returns whether a higher level was proposed */
  #raiseIfAgreed(): boolean {
    const host = this.#host;
    const status = host.status();
    if (status.role !== 'leader') return false;
    this.#levels.heard(status.id, host.supportedLevel, host.now());
    const common = this.#levels.common(status.conf, host.now());
    if (common === undefined || common.level <= host.featureLevel()) return false;
    host.raiseLevel(common.level, common.members);
    return true;
  }

  /** Asks the others up to which level they take part; what they answer is told by {@link below}. */
  askLevels(): void {
    this.#askAll();
  }

  /** The names of the members that were heard of lately and do not take part in this level, our own among them. */
  below(level: number): readonly string[] {
    const status = this.#host.status();
    this.#levels.heard(status.id, this.#host.supportedLevel, this.#host.now());
    const ids = this.#levels.below(level, status.conf, this.#host.now());
    return this.#host.directory.members.flatMap(({ id, name }) => (ids.includes(id) ? [name] : []));
  }

  /** Whether it is this member that holds the cluster below a level, which its build knows. */
  holdsBelow(level: number): boolean {
    return this.#host.supportedLevel < level;
  }

  // ----------------------------------------------------------------------------------------------------------- removed

  #askAll(): void {
    for (const link of this.#host.directory.others) this.#ask(link.id);
  }

  #ask(link: NodeId): void {
    this.#host.send(link, encodeControl({ ...this.#me(), type: 'who' }));
  }

  /** Without a leader nobody lets a wiped disk in again, and the survivors may wait for its vote in vain. */
  #missMember({ name, incarnation }: ControlMessage): void {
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
  #meetStranger(message: ControlMessage): void {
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
  #compare(message: Answer): void {
    const status = this.#host.status();
    if (message.state !== 'member' || message.uid === undefined || message.members === undefined) return;
    if (message.uid !== this.#host.identity.uid) {
      this.#meetStranger(message);
      return;
    }
    if (message.memberId !== undefined) this.#levels.heard(message.memberId, message.supports, this.#host.now());
    // Our id is the index of the entry that added us: whoever has not applied that far cannot know us yet.
    if ((message.appliedIndex ?? 0) < Math.max(status.id, status.applied) || message.members.length === 0) return;
    if (!message.members.some((m) => m.id === status.id)) this.#missing = message;
  }

  /**
   * Not before the disks are compared: where the others have another history, nothing of ours may be given up.
   *
   * Whoever was a member while it ran was replaced by another process of its name, and makes room for that.
   */
  #endIfMissing(): void {
    const { recall, identity, supportedLevel } = this.#host;
    if (this.#missing?.members === undefined || recall?.comparing === true) return;
    const why = this.#led ? undefined : replacement(identity, this.#missing.members, supportedLevel);
    this.#missing = undefined;
    if (why === undefined) this.#host.removed();
    else this.#host.replaced(why);
  }
}
