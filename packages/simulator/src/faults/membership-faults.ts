import type { ConfChange, CoreStatus, RaftNode } from '@coterie/raft';
import type { SimMember } from '../sim-member.js';
import { nodeOf } from './drill-steps.js';
import { FaultFamily, shuffled } from './fault-family.js';

const followUpEveryMs = 500;
/** How long after proposing a joint change its leader may still be killed. */
const interruptWithinMs = 2000;

/**
 * Membership changes under load: demotions, promotions and removals, single and joint, and leadership transfers to any
 * member. A removed member keeps running until it notices. Then its disk is wiped and it rejoins.
 */
export class MembershipFaults extends FaultFamily {
  /** Without 'member promoted': the leader nearly always promotes a listed learner first, so a batch may lack it. */
  override readonly counts = [
    'leadership transfer asked',
    'member demoted',
    'member removed',
    'several members changed',
    'leader died in a joint change',
    'joint change left by hand',
    'removed member stopped',
    'removed member restarted',
    'removed member joined anew',
  ];
  /** During the liveness phase, no member rejoins and no joint configuration is left. */
  #frozen = false;

  override start(): void {
    if (this.world.names.length < 2) return;
    const random = this.random;
    this.strikes(random.pick([0, 2000, 10_000]), () => this.#transfer());
    const changeMs = random.pick([0, 0, 1000, 5000, 15_000]);
    if (changeMs === 0) return;
    const kinds = this.#kinds().filter(() => random.chance(0.7));
    if (kinds.length > 0) this.strikes(changeMs, () => this.#change(random.pick(kinds)));
    this.#followUp();
  }

  override freeze(): void {
    this.stopped = true;
    this.#frozen = true;
  }

  /** Until the end of the run, removed members still rejoin and joint configurations are still left. */
  override stop(): void {
    super.stop();
    this.#frozen = false;
  }

  #transfer(): void {
    const node = nodeOf(this.world.leader);
    if (node === undefined) return;
    // Also to learners and lagging members, which must end in a refusal or a timeout.
    const { voters, learners } = node.status().conf;
    const accepted = node.transferLeadership(this.random.pick([...voters, ...learners]));
    if (accepted) this.world.counts.add('leadership transfer asked');
  }

  #kinds(): ((node: RaftNode, status: CoreStatus) => void)[] {
    return [
      (node, { conf }) => this.#step(node, 'addLearner', conf.voters, 'member demoted'),
      (node, { progress }) => this.#step(node, 'addVoter', caughtUp(progress), 'member promoted'),
      (node, { conf }) => this.#step(node, 'remove', [...conf.voters, ...conf.learners], 'member removed'),
      (node, { conf }) => this.#several(node, conf.voters),
      (node, { conf, progress }) => this.#replace(node, conf.voters, caughtUp(progress)),
    ];
  }

  #change(kind: (node: RaftNode, status: CoreStatus) => void): void {
    const node = nodeOf(this.world.leader);
    if (node === undefined) return;
    const status = node.status();
    // Removing a member while another's lost disk is not replaced may cost the majority.
    const intact = new Set(this.world.enrolled.values());
    if (!status.conf.voters.every((id) => intact.has(id)) || !this.world.atlas.isUndamaged(status.conf)) return;
    // At least two members stay, because a cluster of one has no peer to recover from.
    if (status.conf.voters.length > 2 || status.conf.learners.length > 0) kind(node, status);
  }

  #step(node: RaftNode, op: 'addLearner' | 'addVoter' | 'remove', ids: readonly number[], what: string): void {
    if (ids.length === 0) return;
    this.#propose(node, [{ op, id: this.random.pick(ids) }], what);
  }

  #several(node: RaftNode, voters: readonly number[]): void {
    if (voters.length < 4) return;
    const [removed, demoted] = shuffled(this.random, voters);
    const steps = [
      { op: 'remove', id: removed! },
      { op: 'addLearner', id: demoted! },
    ] as const;
    this.#propose(node, steps, 'several members changed');
  }

  /** Swaps a voter and a learner in one change. */
  #replace(node: RaftNode, voters: readonly number[], learners: readonly number[]): void {
    if (learners.length === 0) return;
    const steps = [
      { op: 'addVoter', id: this.random.pick(learners) },
      { op: 'addLearner', id: this.random.pick(voters) },
    ] as const;
    this.#propose(node, steps, 'several members changed');
  }

  #propose(node: RaftNode, steps: ConfChange['steps'], what: string): void {
    const transition = this.random.pick(['auto', 'auto', 'implicit', 'explicit'] as const);
    if (!node.changeMembership({ transition, steps }, []).ok) return;
    this.world.counts.add(what);
    this.world.confChanges++;
    if (steps.length > 1 && this.random.chance(0.4)) this.#interrupt(this.world.time.now + interruptWithinMs);
  }

  /** Kills the leader as soon as the joint configuration is active, so that its successor has to leave it. */
  #interrupt(untilMs: number): void {
    this.after(1 + this.random.nextInt(10), () => {
      const { leader, time } = this.world;
      if (time.now >= untilMs) return;
      if (leader === undefined || leader.engine.replica!.node.status().conf.votersOutgoing.length === 0) {
        this.#interrupt(untilMs);
        return;
      }
      this.world.counts.add('leader died in a joint change');
      this.world.die(leader.name, this.random.chance(0.5) ? 'power' : 'kill');
      this.bootLater(leader.name, [3000]);
    });
  }

  // ------------------------------------------------------------------------------------------------------- afterwards

  /** Does an operator's follow-up work: leaves joint configurations and brings back removed members. */
  #followUp(): void {
    this.world.time.schedule(followUpEveryMs, () => {
      if (!this.#frozen) {
        this.#leaveJoint();
        for (const member of this.world.alive) if (member.removed) this.#bringBack(member);
      }
      this.#followUp();
    });
  }

  #leaveJoint(): void {
    const node = nodeOf(this.world.leader);
    const conf = node?.status().conf;
    if (conf === undefined || conf.votersOutgoing.length === 0 || conf.autoLeave) return;
    if (!this.stopped && this.random.chance(0.7)) return;
    if (node!.changeMembership({ transition: 'auto', steps: [] }, []).ok) {
      this.world.counts.add('joint change left by hand');
    }
  }

  #bringBack(member: SimMember): void {
    const { counts, time } = this.world;
    counts.add('removed member stopped');
    // Sometimes on its old disk first. It must detect its removal again, and never vote meanwhile.
    const again = !this.stopped && this.random.chance(0.3);
    this.world.die(member.name, again ? 'kill' : 'wipe');
    counts.add(again ? 'removed member restarted' : 'removed member joined anew');
    time.schedule(this.random.nextInt(2000), () => {
      if (!this.#frozen) this.world.bootIfDown(member.name);
    });
  }
}

/** Learners that have responded. No operator promotes a dead one, which would cost a small cluster its quorum. */
function caughtUp(progress: CoreStatus['progress']): readonly number[] {
  return progress
    .filter(({ learner, recentActive, match }) => learner && recentActive && match > 0)
    .map(({ id }) => id);
}
