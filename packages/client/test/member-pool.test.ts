import { ProcessTime, VirtualTime } from '@coterie/raft/testing';
import { Deadlines } from '@coterie/session';
import { describe, expect, it } from 'vitest';
import { MemberPool } from '../src/member-pool.js';
import { World } from './pool-world.js';

describe('the pool of members', () => {
  // Clocks that are not those of Node need not take it.
  it('clears no timer that it has not set', () => {
    const { clock, turns } = new ProcessTime(new VirtualTime(), () => false);
    const nobody = () => undefined;
    const logger = { debug: nobody, info: nobody, warn: nobody, error: nobody };
    const ports = { clock, scheduler: turns, random: () => 0, logger, lasting: nobody };
    const pool = new MemberPool(
      { ...ports, dial: () => Promise.reject(new Error('nobody is there')) },
      { urls: ['ws://a'], requestTimeoutMs: 1000, idleTimeoutMs: 1000 },
      new Deadlines(clock),
    );
    pool.close();
    expect(pool.closed).toBe(true);
  });

  it('dials again if a connection is lost between its dial and its first use', async () => {
    const member = { name: 'a', uid: 1, led: true, voters: ['a'] };
    const world = new World({ a: member });
    await world.after(100);
    world.stop();
    world.routes['a'] = [member, { ...member, dropsConnection: true }];
    expect(await world.after(1000)).toEqual(['a', 0]);
    expect(world.open).toEqual(new Set([world.pool.current]));
  });
});
