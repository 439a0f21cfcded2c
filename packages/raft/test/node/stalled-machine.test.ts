import { describe, expect, it } from 'vitest';
import { command, DriverWorld, type TestMember } from './driver-world.js';

/** Three election timeouts of a second, and a tick to see that it was too long. */
const noticedMs = 3000 + 2 * 100;

function withLeader(seed: number, count = 3, options = {}): { world: DriverWorld; leader: TestMember } {
  const world = new DriverWorld(count, seed, options);
  const leader = world.leader();
  world.run(500);
  leader.machine.holdPrepare = true;
  leader.node.submit([command('stuck')]);
  return { world, leader };
}

const othersLead = (world: DriverWorld, leader: TestMember): boolean =>
  world.members.some((member) => member !== leader && member.node.isLeader);

function goOn({ machine }: TestMember): void {
  machine.holdPrepare = false;
  machine.prepared!();
}

function nobodyHearsTimeoutNow(world: DriverWorld): void {
  for (const { node } of world.members) {
    const { receive } = node;
    node.receive = (messages) =>
      receive.call(
        node,
        messages.filter(({ type }) => type !== 'timeoutNow'),
      );
  }
}

describe('a leader whose state machine stalls', () => {
  it('transfers leadership, so that the others need not wait for an election timeout', () => {
    const { world, leader } = withLeader(1);
    world.run(2800);
    expect(leader.node.isLeader).toBe(true);
    world.run(noticedMs - 2800 + 200);
    expect(othersLead(world, leader)).toBe(true);
    expect(leader.node.isLeader).toBe(false);
  });

  it('steps down if the target of its leadership transfer does not take over', () => {
    const { world, leader } = withLeader(2);
    world.run(100);
    // Everybody is caught up; the one who is told first cannot hear it.
    nobodyHearsTimeoutNow(world);
    world.run(noticedMs + 200);
    expect(leader.node.isLeader).toBe(true);
    world.run(1000);
    expect(leader.node.isLeader).toBe(false);
    world.until('somebody else leads', () => othersLead(world, leader), 3000);
  });

  it('steps down even if leadership transfers are requested continually', () => {
    const { world, leader } = withLeader(2);
    world.run(100);
    nobodyHearsTimeoutNow(world);
    const others = world.members.filter((member) => member !== leader);
    for (let asked = 0; asked < 12; asked++) {
      leader.node.transferLeadership(others[asked % 2]!.id);
      world.run(400);
    }
    expect(leader.node.isLeader).toBe(false);
  });

  it('stays leader if it is the only voter', () => {
    const { world, leader } = withLeader(3, 1);
    world.run(20_000);
    expect(leader.node.isLeader).toBe(true);
    goOn(leader);
    world.until('it is applied', () => leader.machine.commands.length === 1);
  });

  it('stays leader as long as the state machine reports progress on disk', () => {
    const { world, leader } = withLeader(4);
    let steps = 0;
    Object.assign(leader.machine, { diskWait: () => steps });
    for (; steps < 10; steps++) {
      world.run(2500);
      expect(leader.node.isLeader).toBe(true);
    }
    world.run(noticedMs + 500);
    expect(leader.node.isLeader).toBe(false);
  });

  it('gives up leadership only after two seconds, even with a short election timeout', () => {
    const { world, leader } = withLeader(5, 3, { options: { electionTimeoutMs: 100, heartbeatMs: 10 } });
    world.run(1950);
    expect(leader.node.isLeader).toBe(true);
    world.run(200);
    expect(leader.node.isLeader).toBe(false);
  });

  it('does not campaign again until it has caught up, but still votes for others', () => {
    const { world, leader } = withLeader(6);
    world.until('another leads', () => othersLead(world, leader), noticedMs + 1000);
    const before = leader.events.length;
    const [now, other] = world.members
      .filter((member) => member !== leader)
      .sort((a, b) => Number(b.node.isLeader) - Number(a.node.isLeader));
    world.kill(now!);
    // The other surviving member becomes leader, with the stalled member's vote.
    world.until('the other leads', () => other!.node.isLeader);
    other!.node.submit([command('more')]);
    world.run(500);
    world.kill(other!);
    world.run(5000);
    expect(leader.node.isLeader).toBe(false);
    world.restart(now!);
    world.restart(other!);
    world.leader().node.transferLeadership(leader.id);
    world.run(1500);
    expect(leader.events.slice(before).filter((event) => event.type === 'role' && event.role !== 'follower')).toEqual(
      [],
    );
    goOn(leader);
    world.until('all is applied', () => leader.machine.commands.includes('more'));
    world.run(200);
    world.leader().node.transferLeadership(leader.id);
    world.until('it leads again', () => leader.node.isLeader, 1000);
  });

  it('does not regain leadership through its leaderPriority until it has caught up', () => {
    const optionsOf = (id: number) => ({ leaderPriority: id === 1 ? 10 : 0 });
    const world = new DriverWorld(3, 7, { optionsOf });
    const [preferred] = world.members;
    world.until('the preferred one leads', () => preferred!.node.isLeader);
    world.run(500);
    preferred!.machine.holdPrepare = true;
    preferred!.node.submit([command('stuck')]);
    world.until('another leads', () => othersLead(world, preferred!));
    const next = world.leader();
    const { term } = next.node;
    for (let ms = 0; ms < 30_000; ms += 100) {
      world.run(100);
      expect(next.node.status()).toMatchObject({ role: 'leader', term, transferee: 0 });
    }
    goOn(preferred!);
    world.until('it leads again', () => preferred!.node.isLeader);
  });
});
