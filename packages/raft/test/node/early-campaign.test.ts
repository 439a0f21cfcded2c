import { describe, expect, it } from 'vitest';
import { command, DriverWorld } from './driver-world.js';

const seeds = Array.from({ length: 20 }, (_, i) => i + 1);
/** Long compared to the random delay of a campaign, but well below an election timeout. */
const syncMs = 100;

function world(seed: number): DriverWorld {
  const made = new DriverWorld(5, seed);
  made.syncMs = syncMs;
  return made;
}

describe('five members whose disks take 100 ms to sync a vote', () => {
  it('elect a leader within 500 ms when they start together', () => {
    for (const seed of seeds) {
      const members = world(seed);
      members.leader();
      expect(members.time.now, `seed ${seed}`).toBeLessThan(500);
    }
  });

  it('replace a killed leader within 500 ms, in one election', () => {
    for (const seed of seeds) {
      const members = world(seed);
      members.leader();
      // Past the period in which a newly started member looks for a leader.
      members.run(4_000 + seed);
      const [died, leader] = [members.time.now, members.leader()];
      members.kill(leader);
      expect(members.leader().node.term, `seed ${seed}`).toBe(leader.node.term + 1);
      expect(members.time.now - died, `seed ${seed}`).toBeLessThan(500);
    }
  });
});

describe('the two survivors of a killed leader', () => {
  it.each([2, 40])(
    'elect a leader in one term, before the election timeout, whichever notices first or has more log (RTT %i ms)',
    (rttMs) => {
      const slow = seeds.filter((seed) => {
        const members = new DriverWorld(3, seed);
        members.network.setFaults({ minLatencyMs: rttMs / 2, maxLatencyMs: rttMs / 2 });
        members.run(2_500);
        const leader = members.leader();
        const survivors = members.members.filter((member) => member !== leader);
        if (seed % 2 === 0) members.network.cut(leader.id, survivors[0]!.id);
        leader.node.submit([command('last')]);
        members.run(rttMs);
        // Its transport stays open, so that each survivor notices at its own time.
        leader.dead = true;
        const died = members.time.now;
        for (const { node } of survivors) {
          members.time.schedule(rttMs + members.random.nextInt(200), () => node.unreachable(leader.id, 'refused'));
        }
        return members.leader().node.term > leader.node.term + 1 || members.time.now - died > 400 + 5 * rttMs;
      });
      expect(slow).toEqual([]);
    },
  );
});
