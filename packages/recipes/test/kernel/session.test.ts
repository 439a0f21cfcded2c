import { CoterieError } from '@coterie/errors';
import { describe, expect, it, vi } from 'vitest';
import { createConfig, createLocks, createRegistry, createSingletons } from '../../src/index.js';
import { sessionsOf } from '../../src/kernel/sessions.js';
import { failure, threeProcesses, World, type Process } from '../world.js';

describe('a session', () => {
  it('names its limit when it is full', async () => {
    const { world, a } = threeProcesses();
    const locks = createLocks(a.kv, { clock: a.clock });
    await locks.mutex('first').acquire();
    const full = new CoterieError('ERR_TOO_LARGE', { message: 'refused', limit: 10_000, outcome: 'not-applied' });
    vi.spyOn(world.engine, 'write').mockRejectedValueOnce(full);
    const error = await failure(locks.mutex('next').acquire());
    expect(error).toMatchObject({ code: 'ERR_TOO_LARGE', limit: 10_000, outcome: 'not-applied' });
    expect(error.message).toMatch(/'next'.*session is full.*10000/);
  });

  it('of locks is separate from those for configuration reports, which roll over when full', async () => {
    const { a } = threeProcesses();
    const ns = createConfig(a.kv, { clock: a.clock }).namespace('pay');
    await (await ns.draft()).set('x', 1).publish({ author: 'ann' });
    await createLocks(a.kv, { clock: a.clock }).mutex('x').acquire();
    await ns.client();
    const sessions = sessionsOf(a.kv);
    expect(await sessions.current!.lease.keys()).toHaveLength(1);
    expect(await ns.instances()).toHaveLength(1);
    expect(new Set(Array.from({ length: 10_000 }, () => sessions.forReport().sessions)).size).toBe(2);
  });

  it('of reports is reused after a configuration client has closed', async () => {
    const { a } = threeProcesses();
    const ns = createConfig(a.kv, { clock: a.clock }).namespace('pay');
    await (await ns.draft()).set('x', 1).publish({ author: 'ann' });
    for (let n = 0; n < 9_998; n++) sessionsOf(a.kv).forReport();
    await ns.client();
    for (let n = 0; n < 3; n++) await (await ns.client()).close();
    expect(await a.kv.leases()).toHaveLength(1);
  });

  it.each([300, 600, 700, 800, 850, 890, 900, 1_200])(
    'lasts if its grant waited %i ms for an outage to end',
    async (ms) => {
      const { world, a } = threeProcesses();
      a.cut = true;
      const opening = sessionsOf(a.kv, { ttlMs: 1_000, clock: a.clock }).open();
      await world.pass(ms, 10);
      a.cut = false;
      const session = await opening;
      await world.pass(1_000);
      expect(session.held).toBe(true);
    },
  );

  it('leaves no timer behind when it is granted to a store that has closed meanwhile', async () => {
    const world = new World();
    const process = world.process('a');
    const ttlMs = 1_000;
    const grants = 3;
    for (let grant = 0; grant < grants; grant++) process.fates.push('answer-late');
    const acquired = failure(createLocks(process.kv, { ttlMs, clock: process.clock }).mutex('orders').acquire());
    // All answers take longer than a lease lives, so that it makes do with the last one.
    for (let grant = 1; grant <= grants; grant++) {
      await world.pass(2 * ttlMs);
      if (grant === grants) await process.close();
      process.cut = false;
      await world.settle();
    }
    expect((await acquired).code).toBe('ERR_CLOSED');
    expect(process.clock.timers.size).toBe(0);
  });
});

describe('a session whose grant arrives after its local deadline, while the store still holds it', () => {
  const ttlMs = 1_000;

  /**
   * Each grant takes longer than a lease lives, by the clock of the process.
   * @returns the code that a call ended with
   */
  async function grantedLate(world: World, process: Process, call: () => PromiseLike<unknown>, grants = 3) {
    let code: string | undefined;
    for (let grant = 0; grant < grants; grant++) process.fates.push('answer-late');
    call().then(undefined, (error: unknown) => (code = (error as CoterieError).code));
    await world.settle();
    while (process.cut) {
      process.clock.ms += 2 * ttlMs;
      process.cut = false;
      await world.settle();
    }
    return code;
  }

  it('makes a singleton call retry with the next session', async () => {
    const { world, a, b } = threeProcesses();
    let runs = 0;
    createSingletons(b.kv, { ttlMs, clock: b.clock }).singleton('desk', { serve: () => ++runs });
    const desk = createSingletons(a.kv, { ttlMs, clock: a.clock }).singleton('desk');
    let answer: unknown;
    await grantedLate(world, a, async () => (answer = await desk.call('serve')));
    await world.settle();
    expect({ answer, runs }).toEqual({ answer: 1, runs: 1 });
  });

  it('fails a singleton call without sending it if the next sessions are late too', async () => {
    const { world, a } = threeProcesses();
    const desk = createSingletons(a.kv, { ttlMs, clock: a.clock }).singleton('desk');
    expect(await grantedLate(world, a, () => desk.call('serve'), 9)).toBe('ERR_SESSION_EXPIRED');
    expect(await world.keys()).toEqual([]);
  });

  it('fails the wait for a lock with ERR_LOCK_LOST', async () => {
    const { world, a, b } = threeProcesses();
    await createLocks(b.kv, { ttlMs, clock: b.clock }).mutex('orders').acquire();
    const mutex = createLocks(a.kv, { ttlMs, clock: a.clock }).mutex('orders');
    expect(await grantedLate(world, a, () => mutex.acquire())).toBe('ERR_LOCK_LOST');
  });

  it('does not permanently unregister an instance', async () => {
    const { world, a } = threeProcesses();
    const registry = createRegistry(a.kv, { ttlMs, clock: a.clock });
    const register = () => registry.register({ name: 'api', id: 'one', address: '127.0.0.1', port: 80 });
    expect(await grantedLate(world, a, register)).toBeUndefined();
    await world.pass(5 * ttlMs);
    expect(await world.keys()).toEqual(['~recipes/service/api/one']);
  });
});
