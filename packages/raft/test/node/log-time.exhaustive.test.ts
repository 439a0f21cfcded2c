import { describe, expect, it } from 'vitest';
import { command, DriverWorld, type TestMember } from './driver-world.js';

/** Submits a command. @returns its stamp, and when it was given by the leader's own clock */
function stamped(world: DriverWorld, leader: TestMember): { readonly stampMs: number; readonly atMs: number } {
  const { stamps } = leader.machine;
  const before = stamps.length;
  world.until('may stamp', () => leader.node.logTimeMs() !== undefined);
  const atMs = leader.process.now;
  leader.node.submit([command('x')]);
  world.until('applied', () => stamps.length > before);
  return { stampMs: stamps[before]!, atMs };
}

describe('log time', () => {
  it.each([1, 0.5, 2])('advances with the leader’s clock when that runs at %f times the normal rate', (rate) => {
    const world = new DriverWorld(3, 11);
    const leader = world.leader();
    leader.process.setRate(rate);
    const first = stamped(world, leader);
    for (let i = 0; i < 5; i++) {
      world.run(700);
      const { stampMs, atMs } = stamped(world, leader);
      expect(Math.abs(stampMs - first.stampMs - (atMs - first.atMs))).toBeLessThanOrEqual(2);
    }
    expect(world.leader()).toBe(leader);
  });

  it('continues from the previous leader’s last timestamp, and does not advance without a leader', () => {
    const world = new DriverWorld(3, 12);
    const first = world.leader();
    stamped(world, first);
    world.run(5000);
    const last = stamped(world, first);
    for (const member of world.members.filter((each) => each !== first)) world.kill(member);
    world.run(1000);
    world.kill(first);
    world.run(60_000);
    for (const member of [...world.members]) world.restart(member);
    const second = world.leader();
    const sinceMs = second.process.now;
    const { stampMs, atMs } = stamped(world, second);
    expect(last.stampMs).toBeGreaterThanOrEqual(5000);
    expect(stampMs).toBeGreaterThanOrEqual(last.stampMs);
    // Only its time as leader counts, including at most an election timeout before all members knew of it.
    expect(stampMs).toBeLessThanOrEqual(last.stampMs + (atMs - sinceMs) + 1000);
  });

  it('keeps pace with elapsed time through an idle hour with leader changes and rolling restarts', () => {
    const world = new DriverWorld(3, 13);
    const first = stamped(world, world.leader());
    let unledMs = 0;
    for (let round = 0; round < 6; round++) {
      const leader = world.leader();
      // Quiet: nobody submits anything.
      world.run(600_000);
      expect(world.leader()).toBe(leader);
      world.kill(leader);
      const sinceMs = world.time.now;
      world.until('a new leader', () => world.members.some((each) => !each.dead && each.node.isLeader));
      unledMs += world.time.now - sinceMs;
      const again = world.restart(leader);
      // As an application that came back does, so that its member knows the time again.
      world.until('a leader known', () => again.node.leader !== 0);
      again.node.submit([command('back')]);
      world.run(500);
    }
    const last = stamped(world, world.leader());
    const passedMs = world.time.now - first.atMs;
    expect(last.stampMs - first.stampMs).toBeLessThanOrEqual(passedMs);
    // Each change of leader loses the time since the follower's last message: a heartbeat or two.
    expect(last.stampMs - first.stampMs).toBeGreaterThanOrEqual(passedMs - unledMs - 6 * 300);
  });

  it('an idle leader writes no entries, and its successor writes one timestamp entry for the elapsed time', () => {
    const world = new DriverWorld(3, 14);
    const leader = world.leader();
    stamped(world, leader);
    world.run(1000);
    const { commitIndex } = leader.node;
    world.run(3_600_000);
    expect(leader.node.commitIndex).toBe(commitIndex);
    world.kill(leader);
    const next = world.leader();
    world.run(60_000);
    // The empty entry of its term, and the stamp.
    expect(next.node.commitIndex).toBe(commitIndex + 2);
  });

  it('after a full restart, the leader waits a few seconds and then writes its saved log time once', () => {
    const world = new DriverWorld(3, 16);
    const { atMs } = stamped(world, world.leader());
    world.run(600_000);
    for (const member of world.members) world.kill(member);
    const passedMs = world.time.now - atMs;
    for (const member of [...world.members]) world.restart(member, true);
    const { node, machine } = world.leader();
    world.run(100);
    const { commitIndex } = node;
    world.run(2000);
    expect(node.commitIndex).toBe(commitIndex);
    world.run(3000);
    expect(node.commitIndex).toBe(commitIndex + 1);
    expect(machine.logTimeMs()).toBeGreaterThan(passedMs);
    // All members now count from that stamp, so the next leader stamps at once, and an idle one writes nothing.
    world.run(3_600_000);
    expect(node.commitIndex).toBe(commitIndex + 1);
    const next = world.members.find((each) => !each.node.isLeader)!;
    node.transferLeadership(next.id);
    world.until('another leads', () => next.node.isLeader);
    world.run(200);
    expect(next.machine.logTimeMs()).toBeGreaterThan(passedMs + 3_600_000);
  });

  it('no member reports logTimeAhead after a new leader’s timestamp, even with infrequent heartbeats', () => {
    const world = new DriverWorld(3, 17, { options: { electionTimeoutMs: 3000, heartbeatMs: 600 } });
    const first = world.leader();
    stamped(world, first);
    world.run(60_000);
    const next = world.members.find((each) => each !== first)!;
    first.node.transferLeadership(next.id);
    const from = first.machine.logTimeMs();
    world.until('the stamp is everywhere', () => world.members.every(({ machine }) => machine.logTimeMs() > from));
    expect(world.members.map(({ node }) => node.logTimeAhead)).toEqual([false, false, false]);
  });

  it.each([true, false])(
    'includes the idle time before a leader’s restart if it writes at once (log time saved: %s)',
    (noted) => {
      const world = new DriverWorld(2, 18);
      const first = world.leader();
      const note = noted ? first.node.logTimeNote() : undefined;
      world.run(1000);
      const before = stamped(world, first);
      world.run(60_000);
      world.kill(first);
      world.run(500);
      // The other member must not time out first.
      world.members.find((each) => each !== first)!.process.setRate(0.001);
      const again = world.boot(first.id, first.log, note);
      world.until('it leads again', () => again.node.isLeader);
      expect(stamped(world, again).stampMs - before.stampMs).toBeGreaterThan(59_800);
    },
  );

  it.each([true, false])(
    'after a restart, logTimeSure is false until a new timestamp (log time saved: %s)',
    (noted) => {
      const world = new DriverWorld(3, 19);
      const leader = world.leader();
      const away = world.members.find((each) => each !== leader)!;
      const note = noted ? away.node.logTimeNote() : undefined;
      world.run(1000);
      stamped(world, leader);
      world.run(60_000);
      world.kill(away);
      const back = world.boot(away.id, away.log, note);
      world.run(1000);
      expect(back.node.logTimeSure).toBe(false);
      stamped(world, leader);
      world.run(500);
      expect(back.node.logTimeSure).toBe(true);
    },
  );

  it('a member that was down reports logTimeBehind until it applies a new entry and logTimeSeen is called', () => {
    const world = new DriverWorld(3, 15);
    const leader = world.leader();
    stamped(world, leader);
    const away = world.members.find((each) => each !== leader)!;
    world.kill(away);
    world.run(60_000);
    const back = world.restart(away);
    world.run(2000);
    expect(back.node.logTimeBehind).toBe(true);
    back.node.submit([command('x')]);
    world.until('applied', () => back.machine.commands.includes('x'));
    back.node.logTimeSeen();
    expect(back.node.logTimeBehind).toBe(false);
  });
});
