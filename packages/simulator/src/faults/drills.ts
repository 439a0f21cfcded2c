// Random faults do not find some bugs: those of leases, unanswered old pre-votes, a lost disk that returns with its old
// id, a transfer that outlives its term, and a removed leader that keeps leading. They need these fixed sequences.
import { putOf } from '../clients/requests.js';
import { states } from '../member-states.js';
import type { SimMember } from '../sim-member.js';
import {
  cutInbound,
  isolate,
  repairDisks,
  nodeOf,
  restart,
  requestTransfer,
  writeAt,
  type DrillContext,
} from './drill-steps.js';
import { FaultFamily, shuffled } from './fault-family.js';
import type { DrillName } from './fault-names.js';

/** The most writes sent to a partitioned leader, whose log then runs ahead of all others. */
const tailMax = 40;
/** Slowness factors, relative to a healthy disk. */
const slow = [1, 20, 100];
const stalled = 100_000;
/** The approximate duration of a sync on a healthy disk. */
const syncMs = 0.4;

/** The reads of each member in a burst, which lasts for a few round trips. */
const burstReads = 10;
const burstMs = 30;

/** After a segment's header, and before its unused end. */
const flippedFrom = 300;
const flippedBytes = 6000;

/** Injects a fault and later undoes it. @returns its duration in ms */
type Drill = (context: DrillContext) => number;

/** The running members other than the leader, in random order. */
function followers({ world, random }: DrillContext): SimMember[] {
  const others = world.alive.filter((member) => member !== world.leader);
  return shuffled(random, others);
}

/** A random member whose disk may be damaged or lost now. */
function expendable({ world, random }: DrillContext): SimMember | undefined {
  const candidates = world.alive.filter((member) => world.atlas.mayLose(member));
  return shuffled(random, candidates)[0];
}

const drills: Record<DrillName, Drill> = {
  /** A leader is partitioned with an unreplicated tail. It returns as a follower, and soon leads again. */
  deposed: (context) => {
    const { world, random, electionTimeoutMs: t } = context;
    const leader = world.leader;
    if (leader === undefined) return t / 4;
    isolate(context, leader);
    writeAt(leader, random.nextInt(tailMax));
    const { machine } = leader;
    const [again, over] = [2.2 * t, (2.4 + random.next()) * t];
    if (random.chance(0.5)) context.after(again, () => nodeOf(world.leader)?.transferLeadership(0));
    context.after(over, () => {
      machine.slowness = random.pick(slow);
      world.network.heal();
      if (random.chance(0.3)) restart(context, leader);
      else requestTransfer(context, leader);
    });
    context.after(over + 2 * t, () => (machine.slowness = 1));
    return over + 2 * t;
  },
  /** Leadership changes, by transfer or partition, while disks are slow and members learn of commits late. */
  handover: (context) => {
    const { world, random, electionTimeoutMs: t } = context;
    const { leader } = world;
    const slowness = random.pick(slow);
    for (const machine of world.machines.values()) machine.slowness = slowness * (0.5 + random.next());
    context.after(t / 2, () => {
      if (random.chance(0.5)) nodeOf(leader)?.transferLeadership(0);
      else if (leader !== undefined) isolate(context, leader);
    });
    context.after(3 * t, () => {
      world.network.heal();
      repairDisks(world);
    });
    return 3 * t;
  },
  /** A leader's disk stalls for a long time. */
  stall: (context) => {
    const { world, electionTimeoutMs: t } = context;
    const leader = world.leader;
    if (leader === undefined) return t;
    leader.machine.slowness = stalled;
    writeAt(leader, 1);
    context.after(8 * t, () => repairDisks(world));
    return 8 * t;
  },
  /** Only a leader's store stalls, so committed entries wait for keys that are not in memory. */
  storeStall: (context) => {
    const { world, random, electionTimeoutMs: t } = context;
    const { leader } = world;
    if (leader === undefined) return t;
    leader.machine.storeSlowness = stalled;
    leader.engine.write(putOf(`cold/${random.nextInt(1e9)}`, 'x'), {}).catch(() => undefined);
    context.after(12 * t, () => repairDisks(world));
    return 12 * t;
  },
  /** Several voters are demoted or promoted at once, and leadership changes before all members have learned of it. */
  changes: (context) => {
    const { world, random, electionTimeoutMs: t } = context;
    const node = nodeOf(world.leader);
    if (node === undefined) return t / 4;
    const { voters, learners } = node.status().conf;
    const others = shuffled(
      random,
      voters.filter((id) => id !== node.status().id),
    );
    for (const machine of world.machines.values()) machine.slowness = random.pick(slow);
    const demoted = others.slice(0, Math.max(1, Math.floor((voters.length - 1) / 2)));
    const steps =
      learners.length > 0
        ? learners.map((id) => ({ op: 'addVoter', id }) as const)
        : demoted.map((id) => ({ op: 'addLearner', id }) as const);
    if (node.changeMembership({ transition: 'implicit', steps }, []).ok) world.confChanges++;
    // A second change must be refused while the first is pending.
    const [id] = others;
    if (id !== undefined && node.changeMembership({ transition: 'auto', steps: [{ op: 'addVoter', id }] }, []).ok)
      world.confChanges++;
    if (world.leader !== undefined) writeAt(world.leader, 5);
    // The promoted members learn of it late.
    for (const name of learners.length > 0 ? world.names : []) {
      const member = world.running.get(name);
      if (member !== undefined && learners.includes(nodeOf(member)?.status().id ?? 0)) cutInbound(world, member);
    }
    const sooner = random.nextInt(t / 4);
    if (random.chance(0.7)) {
      context.after(sooner, () => {
        nodeOf(world.leader)?.transferLeadership(0);
        context.after(2, () => world.network.heal());
      });
    }
    context.after(t, () => {
      world.network.heal();
      repairDisks(world);
    });
    return t;
  },
  /** A member falls so far behind that it needs a snapshot, and receives it on a slow disk over links that break. */
  lag: (context) => {
    const { world, random, electionTimeoutMs: t } = context;
    const { leader } = world;
    const [behind] = followers(context);
    if (leader === undefined || behind === undefined) return t;
    isolate(context, behind);
    const away = (2 + random.nextInt(4)) * t;
    for (let ms = 0; ms < away; ms += t / 2) context.after(ms, () => world.leader && writeAt(world.leader, tailMax));
    context.after(away, () => {
      world.network.heal();
      behind.machine.storeSlowness = random.pick(slow);
      behind.machine.slowness = random.pick([...slow, 1000]);
    });
    for (let i = 1; i <= 8; i++) {
      context.after(away + (i * t) / 4, () => {
        const [way] = world.network.transfers;
        if (way !== undefined && random.chance(0.4)) world.network.reset(...way);
      });
    }
    context.after(away + 3 * t, () => repairDisks(world));
    return away + 3 * t;
  },
  /**
   * A leader is partitioned with a long tail, while the others write so much in few entries that it needs a snapshot.
   * The snapshot ends inside its tail, and the process restarts before another entry follows.
   */
  overtaken: (context) => {
    const { world, electionTimeoutMs: t } = context;
    const { leader } = world;
    if (leader === undefined) return t / 4;
    isolate(context, leader, 0);
    for (let ms = 0; ms < t; ms += 2) context.after(ms, () => writeAt(leader, 1));
    for (const ms of [3 * t, 3.5 * t, 4 * t]) context.after(ms, () => world.leader && writeAt(world.leader, tailMax));
    context.after(5 * t, () => {
      const tail = nodeOf(leader)?.status().lastIndex ?? 0;
      const poll = (leftMs: number): void => {
        if (leftMs <= 0 || world.running.get(leader.name) !== leader) return;
        if ((nodeOf(leader)?.status().lastIndex ?? tail) >= tail) {
          context.after(1, () => poll(leftMs - 1));
          return;
        }
        cutInbound(world, leader);
        restart(context, leader);
      };
      world.network.heal();
      poll(2 * t);
    });
    context.after(8 * t, () => world.network.heal());
    return 9 * t;
  },
  /** Committed entries wait for a slow store while leaders change. */
  backlog: (context) => {
    const { world, random, electionTimeoutMs: t } = context;
    for (const machine of world.machines.values()) machine.storeSlowness = random.pick([20, 500, 5000]);
    const [victim] = shuffled(random, world.alive);
    if (victim !== undefined && random.chance(0.5)) restart(context, victim);
    context.after(random.nextInt(t), () => nodeOf(world.leader)?.transferLeadership(0));
    context.after(3 * t, () => repairDisks(world));
    return 3 * t;
  },
  /** Every member starts reads faster than they are answered, so that requests and rounds overlap. */
  reads: (context) => {
    const { world, random } = context;
    const { minLatencyMs, maxLatencyMs } = world.network.faults;
    world.network.setFaults({ minLatencyMs: 1, maxLatencyMs: burstMs / 3 });
    world.time.schedule(2 * burstMs, () => world.network.setFaults({ minLatencyMs, maxLatencyMs }));
    for (const member of world.alive) {
      const read = (): void => nodeOf(member)?.read({ cancelled: false, settle: () => undefined });
      for (let i = 0; i < burstReads; i++) context.after(random.next() * burstMs, () => member.process.run(read));
    }
    return 3 * burstMs;
  },
  /** A leader starts a transfer and never learns its outcome. */
  parting: (context) => {
    const { world, electionTimeoutMs: t } = context;
    const { leader } = world;
    if (leader === undefined) return t / 4;
    nodeOf(leader)?.transferLeadership(0);
    cutInbound(world, leader);
    context.after(1.5 * t, () => world.network.heal());
    return 2 * t;
  },
  /** A leader's process is paused until the others have a new leader, then continues unaware. */
  standstill: (context) => {
    const { world, random, electionTimeoutMs: t } = context;
    const { leader } = world;
    if (leader === undefined) return t / 4;
    leader.process.pause('leap');
    const forMs = (1 + 2 * random.next()) * t;
    world.time.schedule(forMs, () => leader.process.resume());
    return forMs + t;
  },
  /**
   * A leader proposes to demote a member, and transfers to it before the change is committed. The new leader is then
   * the first to learn that it no longer votes.
   */
  usurper: (context) => {
    const { world, random, electionTimeoutMs: t } = context;
    const { leader } = world;
    const status = nodeOf(leader)?.status();
    if (leader === undefined || status === undefined) return t / 4;
    const { id, conf } = status;
    const [usurper] = shuffled(
      random,
      conf.voters.filter((voter) => voter !== id),
    );
    const steps =
      conf.learners.length > 0
        ? conf.learners.map((learner) => ({ op: 'addVoter', id: learner }) as const)
        : [{ op: 'addLearner', id: usurper ?? 0 } as const];
    if (usurper === undefined || !nodeOf(leader)!.changeMembership({ transition: 'auto', steps }, []).ok) return t / 4;
    world.confChanges++;
    if (conf.learners.length > 0) return t;
    for (const member of world.alive) if (nodeOf(member)?.status().id !== usurper) member.machine.slowness = 100;
    nodeOf(leader)!.transferLeadership(usurper);
    context.after(2 * t, () => repairDisks(world));
    return 4 * t;
  },
  /**
   * A leader with an unreplicated tail is partitioned. The others cannot elect a leader, because one's slow disk delays
   * its votes, so their term grows. Then only the old leader and a member with a shorter log are connected. Only the
   * old leader can win, once it learns the new term.
   */
  oldTerm: (context) => {
    const { world, electionTimeoutMs: t } = context;
    const { leader } = world;
    const [late, slowOne] = followers(context);
    if (leader === undefined || late === undefined || slowOne === undefined || world.alive.length > 3) return t / 4;
    for (const { name } of [late, slowOne]) {
      world.cut(leader.name, name);
      world.cut(name, leader.name);
    }
    writeAt(leader, 3);
    // A vote takes longer than a candidate waits.
    slowOne.machine.slowness = (2.5 * t) / syncMs;
    context.after(20 * t, () => {
      world.network.heal();
      isolate(context, slowOne, 0);
    });
    const elected = 34 * t;
    const alone = world.parameters.families.length === 0;
    context.after(elected, () => {
      const same = [leader, late].every((member) => world.running.get(member.name) === member && !member.removed);
      if (alone && same && world.leader === undefined)
        world.report(`no leader: ${leader.name} and ${late.name} do not elect one (${states(world)})`);
      world.network.heal();
      repairDisks(world);
    });
    return elected + t;
  },
  /** A disk is lost permanently, and its process restarts with an empty one. */
  lostDisk: (context) => {
    const { world, random, electionTimeoutMs: t } = context;
    const member = expendable(context);
    if (member === undefined) return t / 4;
    world.die(member.name, 'wipe');
    context.after(random.nextInt(t), () => world.bootIfDown(member.name));
    return 10 * t;
  },
  /**
   * One of three members is partitioned, and another's disk is rolled back to before its latest acknowledgements. The
   * leader knows that, until it is partitioned too. The other two must not continue without the committed entries.
   */
  setBack: (context) => {
    const { world, electionTimeoutMs: t } = context;
    const { leader } = world;
    const [away, back] = followers(context);
    if (leader === undefined || away === undefined || back === undefined || world.alive.length > 3) return t / 4;
    if (back.machine.setBack !== undefined || !world.atlas.mayLose(back)) return t / 4;
    const copy = back.machine.copyDisks();
    const { id } = nodeOf(back)!.status();
    isolate(context, away, 0);
    writeAt(leader, 5);
    context.after(t / 2, () => {
      if (world.running.get(back.name) !== back) return;
      world.setBack(back.name, copy);
      world.boot(back.name);
    });
    context.after(2 * t, () => {
      world.network.heal();
      isolate(context, leader, 0);
    });
    context.after(6 * t, () => {
      world.network.heal();
      const now = world.running.get(back.name);
      if (now !== back && now?.machine.setBack === 'unnoticed' && nodeOf(now)?.status().id === id)
        world.report(`set back: ${back.name} is member ${id} still, on a disk that lacks what it acknowledged`);
    });
    return 12 * t;
  },
  /** A bit is flipped in the log's active segment, and the process restarts. */
  flip: (context) => {
    const { world, random, electionTimeoutMs: t } = context;
    const member = expendable(context);
    const path = member?.machine.disk.paths.findLast((one) => one.endsWith('.wal'));
    if (member === undefined || path === undefined) return t / 10;
    member.machine.disk.flipBit(path, 8 * flippedFrom + random.nextInt(8 * flippedBytes));
    world.damaged(member);
    restart(context, member);
    return 10 * t;
  },
  /**
   * A table gets an unreadable block, and the process restarts, so that it must read from disk what it had in memory.
   */
  block: (context) => {
    const { world, random, electionTimeoutMs: t } = context;
    const member = expendable(context);
    const records = [...(member?.machine.ordered.records() ?? [])].filter(({ key }) => key.startsWith('kkey/'));
    if (member === undefined || records.length === 0) return t / 10;
    const { directory, key } = random.pick(records);
    if (!member.machine.ordered.damageBlock(directory, key, 1 + random.nextInt(3))) return t / 10;
    member.machine.healable = true;
    world.damaged(member);
    restart(context, member);
    return 10 * t;
  },

  /** Some store operations take much longer than others, so that a read can outlast two batches of a checkpoint. */
  unevenStore: ({ world, electionTimeoutMs: t }) => {
    for (const machine of world.machines.values()) machine.unevenStore = true;
    return 10 * t;
  },
};

/** Runs one drill after another. Drills script the combinations that random faults produce too rarely. */
export class Drills extends FaultFamily {
  override readonly counts = [];

  override start(): void {
    const { world, random } = this;
    const after = (ms: number, act: () => void): void => this.after(ms, act);
    this.#next({ world, random, electionTimeoutMs: world.parameters.options.electionTimeoutMs, after });
  }

  override stop(): void {
    super.stop();
    this.world.network.heal();
    repairDisks(this.world);
    for (const { process } of this.world.alive) process.resume();
  }

  #next(context: DrillContext): void {
    const { drills: chosen, drillEveryMs } = this.world.parameters;
    this.after(this.random.nextInt(2 * drillEveryMs), () => {
      if (this.world.time.now >= this.untilMs) return;
      const overMs = drills[this.random.pick(chosen)](context);
      this.after(overMs, () => this.#next(context));
    });
  }
}
