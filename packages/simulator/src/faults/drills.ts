import { states } from '../member-states.js';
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

/** Writes that a cut-off leader is given, at most: its log runs ahead of everybody's. */
const tailMax = 40;
/** Disks take so many times as long as healthy ones. */
const slow = [1, 20, 100];
const standing = 100_000;
/** What a sync takes on a healthy disk, about. */
const syncMs = 0.4;

/** Behind the head of a segment, and before its unused end. */
const flippedFrom = 300;
const flippedBytes = 6000;

/** Begins something, and undoes it. @returns when it is over, in ms from now */
type Drill = (context: DrillContext) => number;

const drills: Record<DrillName, Drill> = {
  /**
   * A leader is cut off with a tail that nobody else has, and comes back: as a follower first, and leading again soon.
   */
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
  /** Leadership goes round, wished or not, while disks are slow: what is committed is known late. */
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
  /** The disk of a leader stands still for a long time. */
  stall: (context) => {
    const { world, electionTimeoutMs: t } = context;
    const leader = world.leader;
    if (leader === undefined) return t;
    leader.machine.slowness = standing;
    writeAt(leader, 1);
    context.after(8 * t, () => repairDisks(world));
    return 8 * t;
  },
  /** The disk of a leader's store alone stands still: what it commits waits for keys that are not in memory. */
  storeStall: (context) => {
    const { world, random, electionTimeoutMs: t } = context;
    const { leader } = world;
    if (leader === undefined) return t;
    leader.machine.storeSlowness = standing;
    const write = { kind: 'put', key: `cold/${random.nextInt(1e9)}`, value: Buffer.from('x'), prev: false } as const;
    leader.engine.write(write, {}).catch(() => undefined);
    context.after(12 * t, () => repairDisks(world));
    return 12 * t;
  },
  /**
   * Voters become learners and voters again, several at once, and leadership changes before everybody has heard of it.
   */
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
    // One more while the first is on its way is to be refused.
    const [id] = others;
    if (id !== undefined && node.changeMembership({ transition: 'auto', steps: [{ op: 'addVoter', id }] }, []).ok)
      world.confChanges++;
    if (world.leader !== undefined) writeAt(world.leader, 5);
    // Who is promoted hears of it late.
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
  /** Somebody falls so far behind that only a snapshot helps, and takes it on a slow disk, over ways that break. */
  lag: (context) => {
    const { world, random, electionTimeoutMs: t } = context;
    const { leader } = world;
    const [behind] = shuffled(
      random,
      world.alive.filter((member) => member !== leader),
    );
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
   * A leader is cut off with a long tail, while the others write so much in few entries that it needs a snapshot. That
   * ends inside its tail, and its process is started again before an entry follows.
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
      const look = (leftMs: number): void => {
        if (leftMs <= 0 || world.running.get(leader.name) !== leader) return;
        if ((nodeOf(leader)?.status().lastIndex ?? tail) >= tail) {
          context.after(1, () => look(leftMs - 1));
          return;
        }
        cutInbound(world, leader);
        restart(context, leader);
      };
      world.network.heal();
      look(2 * t);
    });
    context.after(8 * t, () => world.network.heal());
    return 9 * t;
  },
  /** Applying is slow: what is committed waits for the disk of the store, while leaders change. */
  backlog: (context) => {
    const { world, random, electionTimeoutMs: t } = context;
    for (const machine of world.machines.values()) machine.storeSlowness = random.pick([20, 500, 5000]);
    const [victim] = shuffled(random, world.alive);
    if (victim !== undefined && random.chance(0.5)) restart(context, victim);
    context.after(random.nextInt(t), () => nodeOf(world.leader)?.transferLeadership(0));
    context.after(3 * t, () => repairDisks(world));
    return 3 * t;
  },
  /** A leader hands over, and hears no more of what comes of it. */
  parting: (context) => {
    const { world, electionTimeoutMs: t } = context;
    const { leader } = world;
    if (leader === undefined) return t / 4;
    nodeOf(leader)?.transferLeadership(0);
    cutInbound(world, leader);
    context.after(1.5 * t, () => world.network.heal());
    return 2 * t;
  },
  /** The process of a leader stands still until others have a leader, and goes on as if nothing had happened. */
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
   * A leader proposes that one member learn from now on, and hands over to that one before the change is committed: the
   * new leader is the first to know that it does not vote any longer.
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
   * A leader with a tail of its own is cut off, and those who are left cannot elect anybody, as the disk of one keeps
   * its votes back: their term grows. Then only the cut-off one and one whose log is shorter are there: the one can
   * lead, once it hears of the term, the other cannot.
   */
  oldTerm: (context) => {
    const { world, random, electionTimeoutMs: t } = context;
    const { leader } = world;
    const [late, slowOne] = shuffled(
      random,
      world.alive.filter((member) => member !== leader),
    );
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
  /** A disk is lost for good, and its process comes back with an empty one. */
  lostDisk: (context) => {
    const { world, random, electionTimeoutMs: t } = context;
    const [member] = shuffled(
      random,
      world.alive.filter((one) => world.atlas.mayLose(one)),
    );
    if (member === undefined) return t / 4;
    world.die(member.name, 'wipe');
    context.after(random.nextInt(t), () => {
      if (!world.running.has(member.name)) world.boot(member.name);
    });
    return 10 * t;
  },
  /**
   * One of three is cut off, and the disk of another one goes back to before what it then acknowledged. The leader
   * knows, until it is cut off in turn: those who are left must not go on without what is committed.
   */
  setBack: (context) => {
    const { world, random, electionTimeoutMs: t } = context;
    const { leader } = world;
    const [away, back] = shuffled(
      random,
      world.alive.filter((member) => member !== leader),
    );
    if (leader === undefined || away === undefined || back === undefined || world.alive.length > 3) return t / 4;
    // One that holds the feature level neither tells nor is told.
    const told = world.time.now >= world.parameters.heldMs && !world.alive.some((member) => member.holdsLevel);
    if (!told || back.machine.setBack !== undefined || !world.atlas.mayLose(back)) return t / 4;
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
  /** A bit is flipped in what a log holds that is still being written, and its process is started again. */
  flip: (context) => {
    const { world, random, electionTimeoutMs: t } = context;
    const [member] = shuffled(
      random,
      world.alive.filter((one) => world.atlas.mayLose(one)),
    );
    const path = member?.machine.disk.paths.findLast((one) => one.endsWith('.wal'));
    if (member === undefined || path === undefined) return t / 10;
    member.machine.disk.flipBit(path, 8 * flippedFrom + random.nextInt(8 * flippedBytes));
    member.machine.damaged = true;
    world.atlas.lose(member);
    world.confChanges++;
    restart(context, member);
    return 10 * t;
  },
  /**
   * A table has a block that cannot be read, and its process is started again: what it had in memory is on disk now.
   */
  block: (context) => {
    const { world, random, electionTimeoutMs: t } = context;
    const [member] = shuffled(
      random,
      world.alive.filter((one) => world.atlas.mayLose(one)),
    );
    const records = [...(member?.machine.ordered.records() ?? [])].filter(({ key }) => key.startsWith('kkey/'));
    if (member === undefined || records.length === 0) return t / 10;
    const { directory, key } = random.pick(records);
    if (!member.machine.ordered.damageBlock(directory, key, 1 + random.nextInt(3))) return t / 10;
    member.machine.damaged = member.machine.healable = true;
    world.atlas.lose(member);
    world.confChanges++;
    restart(context, member);
    return 10 * t;
  },
};

/** Practises one drill after the other: sharp worlds for what chance alone brings together too rarely. */
export class Drills extends FaultFamily {
  override readonly counts = [];

  override start(): void {
    const { world, random } = this;
    this.#next({ world, random, electionTimeoutMs: world.parameters.options.electionTimeoutMs, after: this.#after });
  }

  override stop(): void {
    super.stop();
    this.world.network.heal();
    repairDisks(this.world);
    for (const { process } of this.world.alive) process.resume();
  }

  readonly #after = (ms: number, act: () => void): void => {
    this.world.time.schedule(ms, () => {
      if (!this.stopped) act();
    });
  };

  #next(context: DrillContext): void {
    const { drills: chosen, drillEveryMs } = this.world.parameters;
    this.#after(this.random.nextInt(2 * drillEveryMs), () => {
      if (this.world.time.now >= this.untilMs) return;
      const overMs = drills[this.random.pick(chosen)](context);
      this.#after(overMs, () => this.#next(context));
    });
  }
}
