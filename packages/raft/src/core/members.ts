import { Electorate } from './electorate.js';
import { Member, replicating } from './member.js';
import { emptyConf, isJoint, memberIds } from './membership.js';
import type { ConfState, Index, NodeId } from './messages.js';
import type { CoreConfig } from './ready.js';

const matchOf = (member: Member): Index => member.match;
const promiseOf = (member: Member): number => member.promiseAck;

/** The active configuration, and what is known about each member. */
export class Members {
  conf: ConfState = emptyConf;
  /** All members, ascending by id, which is the order in which messages are sent. */
  all: readonly Member[] = [];
  private byId = new Map<NodeId, Member>();
  private electorate = new Electorate([]);

  constructor(private readonly config: CoreConfig) {}

  get(id: NodeId): Member | undefined {
    return this.byId.get(id);
  }

  get joint(): boolean {
    return isJoint(this.conf);
  }

  isVoter(id: NodeId): boolean {
    return this.conf.voters.includes(id) || this.conf.votersOutgoing.includes(id);
  }

  /**
   * Activates a configuration, and keeps what is known about the remaining members.
   *
   * @param next the next index of new members
   */
  switchTo(conf: ConfState, next: Index): void {
    this.conf = conf;
    this.install(memberIds(conf).map((id) => this.get(id) ?? newcomer(id, next)));
  }

  /** Replaces each member's record with a blank one, so that nothing learned in one role counts in the next. */
  forget(next: Index): void {
    this.install(this.all.map(({ id }) => new Member(id, next)));
  }

  /** Restarts a member after its match, in `replicate`. */
  startPipeline(member: Member): void {
    member.restart(replicating(this.config));
  }

  /** The highest index that a quorum holds durably. */
  quorumIndex(): Index {
    return this.electorate.reached(matchOf);
  }

  voteResult(): 'won' | 'lost' | 'pending' {
    if (this.electorate.agrees(({ vote }) => vote === 'granted')) return 'won';
    return this.electorate.vetoes(({ vote }) => vote === 'rejected') ? 'lost' : 'pending';
  }

  /** Whether a quorum has been active since the last check. */
  quorumActive(): boolean {
    return this.electorate.agrees(({ active }) => active);
  }

  /** Whether a quorum has confirmed read `position`. */
  readConfirmed(position: number): boolean {
    return this.electorate.agrees(({ readAck }) => readAck >= position);
  }

  /** Whether these two members alone are a quorum. */
  areQuorum(one: NodeId, other: NodeId): boolean {
    return this.electorate.agrees(({ id }) => id === one || id === other);
  }

  /** The highest position that a quorum has confirmed with promises. */
  promisedPosition(): number {
    return this.electorate.reached(promiseOf);
  }

  private install(all: readonly Member[]): void {
    const { voters, votersOutgoing, learners } = this.conf;
    for (const member of all) member.learner = learners.includes(member.id);
    this.all = all;
    this.byId = new Map(all.map((member) => [member.id, member]));
    this.electorate = new Electorate([voters, votersOutgoing].map((ids) => all.filter(({ id }) => ids.includes(id))));
  }
}

function newcomer(id: NodeId, next: Index): Member {
  const member = new Member(id, Math.max(next, 1));
  // So that adding a member never makes the leader fail its next quorum check.
  member.active = true;
  return member;
}
