import { describe, expect, it } from 'vitest';
import { encodeMemberChange } from '../../src/node/member-records.js';
import { command, DriverWorld } from './driver-world.js';

/** A few syncs; an election timeout is 1000 ms at the least. */
const soonMs = 20;

describe('a member at startup', () => {
  it('leads and commits at once if it is the only member, also after restarts', () => {
    const world = new DriverWorld(1, 1);
    for (let start = 1; start <= 3; start++) {
      const [member] = world.members;
      world.run(soonMs);
      expect(member!.node.isLeader).toBe(true);
      expect(member!.node.submit([command(`c${start}`)])).toEqual({ ok: true });
      world.run(soonMs);
      expect(member!.machine.commands).toHaveLength(start);
      world.kill(member!);
      world.restart(member!);
    }
  });

  it('leads as the only member once its state machine has applied the committed entries', () => {
    const world = new DriverWorld(1, 2);
    world.run(soonMs);
    const [first] = world.members;
    first!.node.submit([command('x')]);
    world.run(soonMs);
    // The commit index is written with the next entry.
    first!.node.submit([command('y')]);
    world.run(soonMs);
    world.kill(first!);
    const again = world.restart(first!);
    again.machine.holdPrepare = true;
    world.run(soonMs);
    expect(again.node.isLeader).toBe(false);
    again.machine.holdPrepare = false;
    again.process.run(() => again.machine.prepared!());
    world.run(soonMs);
    expect(again.node.isLeader).toBe(true);
  });

  it('campaigns before the election timeout if there are other voters', () => {
    const world = new DriverWorld(3, 3);
    world.run(900);
    expect(world.members.map((member) => member.node.term)).toEqual([2, 2, 2]);
  });

  it('does not lead at once if its log has an uncommitted change that adds a voter', () => {
    const world = new DriverWorld(1, 4);
    world.run(soonMs);
    const [member] = world.members;
    world.kill(member!);
    const { log } = member!;
    const index = log.entries.length + 1;
    const data = encodeMemberChange({ transition: 'auto', steps: [{ op: 'addVoter', id: 0 }] }, [new Uint8Array([2])]);
    log.write({ seq: 0, mustSync: true, entries: [{ term: log.hardState.term, index, kind: 'conf', data }] });
    const again = world.restart(member!);
    world.run(900);
    expect(again.node.isLeader).toBe(false);
    expect(again.node.term).toBe(log.hardState.term);
  });

  it('leads at once if all other members are learners', () => {
    const world = new DriverWorld(1, 5);
    world.run(soonMs);
    const [member] = world.members;
    const change = { transition: 'auto', steps: [{ op: 'addLearner', id: 0 }] } as const;
    expect(member!.node.changeMembership(change, [new Uint8Array([2])])).toMatchObject({ ok: true });
    world.run(200);
    expect(member!.node.cluster.conf.learners).toHaveLength(1);
    world.kill(member!);
    const again = world.restart(member!);
    world.run(soonMs);
    expect(again.node.isLeader).toBe(true);
  });

  it('with leaseReads waits for any earlier lease promise to expire before it leads, even as the only member', () => {
    const world = new DriverWorld(1, 6, { options: { leaseReads: true } });
    world.run(900);
    expect(world.members[0]!.node.isLeader).toBe(false);
    world.until('it leads', () => world.members[0]!.node.isLeader, 2500);
  });
});
