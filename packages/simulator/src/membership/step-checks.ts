import type { Member } from '@coterie/peer/parts';
import type { ConfChange, ConfState, NodeId } from '@coterie/raft';
import { isQuorum } from '../checks/quorums.js';
import type { SimMember } from '../sim-member.js';
import type { CallLedger } from './call-ledger.js';
import { LeaderContacts } from './leader-contacts.js';
import type { MembershipWorld } from './membership-world.js';

/** A leader may consider a member healthy for this many election timeouts after its last response. */
const healthyTimeouts = 2;
/** A leader must consider a member alive for this many election timeouts after its last response. */
const aliveTimeouts = 0.5;
/** A voter keeps its place against a new name for three election timeouts, less the leader's sampling error. */
const displacedTimeouts = 2.5;

/** One proposed change. */
interface Step {
  readonly leader: SimMember;
  readonly before: ConfState;
  readonly after: ConfState;
  /** It admits a new id. */
  readonly admits: boolean;
}

/** Checks each configuration change when a leader proposes it: it keeps the quorum, and it has a reason. */
export class StepChecks {
  readonly #world: MembershipWorld;
  readonly #calls: CallLedger;
  readonly #contacts: LeaderContacts;
  readonly #timeoutMs: number;
  /** The address at which each id was admitted. */
  readonly #joinedAt = new Map<NodeId, string>();

  constructor(world: MembershipWorld, calls: CallLedger) {
    this.#world = world;
    this.#calls = calls;
    this.#contacts = new LeaderContacts(world);
    this.#timeoutMs = world.parameters.options.electionTimeoutMs;
    world.counts.declare([
      'member replaced under its name',
      'unfinished join dropped',
      'autopilot removed a voter',
      'autopilot removed a learner',
      'autopilot demoted a voter',
    ]);
    world.changes.on('committed', ({ members }) => {
      for (const { id, url } of members) if (!this.#joinedAt.has(id)) this.#joinedAt.set(id, url);
    });
    world.changes.on('proposed', (leader, index, change) => this.#check(leader, index, change));
  }

  #check(leader: SimMember, index: number, change: ConfChange): void {
    const { confs } = this.#world;
    if (change.steps.length === 0) return;
    const before = leader.engine.replica!.node.cluster.conf;
    const after = changed(before, change, index);
    confs.propose({ index, conf: after });
    const step = { leader, before, after, admits: change.steps.some(({ id }) => id === 0) };
    for (const id of [...before.voters, ...before.learners]) {
      const member = confs.records.get(id)!;
      const [voted, votes] = [before.voters.includes(id), after.voters.includes(id)];
      if (!votes && !after.learners.includes(id)) this.#checkRemoval(step, member, voted);
      else if (voted && !votes) this.#checkDemotion(step, member);
      else if (!voted && votes) this.#checkPromotion(step, member);
    }
    const reborn = [...after.voters, ...after.learners].find(
      (id) => id !== index && !before.voters.includes(id) && !before.learners.includes(id),
    );
    if (reborn !== undefined) this.#fail('revived', step, `adds the id ${reborn}, which is no member`);
    const same = after.voters.length === before.voters.length && after.voters.every((id) => before.voters.includes(id));
    const up = [...new Set([...before.voters, ...after.voters])].filter((id) => this.#responds(step, id));
    if (!same && !isQuorum(after, (id) => up.includes(id)))
      this.#fail('quorum', step, `only ${up.join()} respond, and both the old and the new voters need a majority`);
  }

  #responds({ leader }: Step, id: NodeId): boolean {
    if (id === leader.engine.replica!.identity.memberId) return true;
    return this.#contacts.respondedWithin(leader, id, healthyTimeouts * this.#timeoutMs);
  }

  #checkPromotion(step: Step, member: Member): void {
    if (!this.#responds(step, member.id)) this.#fail('promotion', step, `${member.name} does not respond`);
    if (this.#calls.learners.has(member.id) && !this.#calls.isAsked(['promote', 'add'], member))
      this.#fail('promotion', step, `${member.name} was to stay a learner`);
  }

  #checkDemotion(step: Step, member: Member): void {
    if (this.#calls.isAsked(['demote', 'remove', 'leave'], member)) return;
    this.#checkAutopilot(step, member, 'demoted a voter');
  }

  #checkRemoval(step: Step, member: Member, voted: boolean): void {
    const world = this.#world;
    if (this.#calls.isAsked(['remove', 'leave'], member)) return;
    const silentMs = this.#contacts.silentMs(step.leader, member.id);
    const hasSuccessor = world.confs.members.some(({ name, id }) => name === member.name && id > member.id);
    // A record in the format of levels 1 to 4 cannot be marked as joining.
    const isDuplicate =
      member.rev === undefined && world.confs.members.some(({ name, id }) => name === member.name && id < member.id);
    if (hasSuccessor || (step.admits && !voted)) {
      world.counts.add('member replaced under its name');
      const runs = world.running.has(world.holderOf(member.id)?.label ?? '');
      if (runs && silentMs < aliveTimeouts * this.#timeoutMs)
        this.#fail('eviction', step, `${member.name} is alive, and was silent for only ${Math.round(silentMs)} ms`);
    } else if (voted && this.#isDisplaced(step, member)) {
      world.counts.add('voter replaced at its address');
      if (silentMs < displacedTimeouts * this.#timeoutMs)
        this.#fail('eviction', step, `${member.name} was silent for only ${Math.round(silentMs)} ms`);
    } else if ((member.joining === true || isDuplicate) && !voted) world.counts.add('unfinished join dropped');
    else {
      this.#checkAutopilot(step, member, voted ? 'removed a voter' : 'removed a learner');
      if (silentMs < (world.membership.autopilot?.deadAfterMs ?? 0) - this.#timeoutMs)
        this.#fail('autopilot', step, `${member.name} was silent for only ${Math.round(silentMs)} ms`);
    }
  }

  /** Whether the step promotes a newer, unlisted member that joined at the voter's address and is still there. */
  #isDisplaced({ before, after }: Step, voter: Member): boolean {
    return this.#world.confs.members.some((member) => {
      const { id, url } = member;
      const promoted = before.learners.includes(id) && after.voters.includes(id);
      const tookAddress = url === voter.url && this.#joinedAt.get(id) === url && !this.#world.isListed(member);
      return promoted && id > voter.id && tookAddress;
    });
  }

  /** No call explains that a member loses its vote or its place. */
  #checkAutopilot(step: Step, member: Member, what: string): void {
    const { counts, membership } = this.#world;
    const { autopilot } = membership;
    const { before, after } = step;
    counts.add(`autopilot ${what}`);
    if (autopilot === undefined) this.#fail('unasked', step, `no open call concerns ${member.name}`);
    else if (this.#world.isListed(member)) this.#fail('autopilot', step, `${member.name} is in the static list`);
    else if (after.voters.length < Math.min(before.voters.length, autopilot.minVoters))
      this.#fail('autopilot', step, `minVoters is ${autopilot.minVoters}`);
  }

  #fail(check: string, { leader, before, after }: Step, why: string): void {
    const shown = ({ voters, learners }: ConfState): string =>
      `voters ${voters.join()} and learners ${learners.join()}`;
    this.#world.report(`${check}: ${leader.name} changes ${shown(before)} to ${shown(after)}: ${why}`);
  }
}

/** The joint configuration that a change leads to. The id 0 stands for the entry's index. */
function changed(conf: ConfState, { steps }: ConfChange, index: number): ConfState {
  const [voters, learners] = [new Set(conf.voters), new Set(conf.learners)];
  for (const step of steps) {
    const id = step.id === 0 ? index : step.id;
    voters.delete(id);
    learners.delete(id);
    if (step.op === 'addVoter') voters.add(id);
    if (step.op === 'addLearner') learners.add(id);
  }
  return { ...conf, voters: [...voters], learners: [...learners], votersOutgoing: conf.voters };
}
