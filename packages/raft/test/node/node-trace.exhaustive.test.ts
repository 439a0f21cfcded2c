import { expect, test } from 'vitest';
import type { TraceEvent } from '../../src/index.js';
import { Specification } from '../core/specification.js';
import { command, DriverWorld } from './driver-world.js';

test.each([1, 2, 3, 4, 5])(
  'the TLA+ specification accepts the traces of nodes under partitions and restarts (seed %i)',
  (seed) => {
    const events: TraceEvent[] = [];
    const world = new DriverWorld(3, seed, { trace: (event) => void events.push(event) });
    for (let round = 0; round < 4; round++) {
      const leader = world.leader();
      for (let i = 0; i < 20; i++) {
        leader.node.submit([command(`${round}/${i}`)]);
        world.run(i % 7);
      }
      world.run(500);
      for (const { id } of world.members) {
        if (id === leader.id) continue;
        world.network.cut(leader.id, id);
        world.network.cut(id, leader.id);
      }
      leader.node.submit([command('lost')]);
      world.run(5000);
      world.network.heal();
      world.run(3000);
      const killed = world.members[round % 3]!;
      world.kill(killed);
      world.run(round * 400);
      world.restart(killed);
    }
    expect(events.length).toBeGreaterThan(1000);
    expect(new Set(events.filter(({ name }) => name === 'BecomeLeader').map(({ nid }) => nid)).size).toBeGreaterThan(1);
    expect(Specification.refusal(events)).toBeUndefined();
  },
);
