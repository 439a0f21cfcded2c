import { createLocks, type Lock } from '@coterie/recipes';
import { describe, expect, test } from 'vitest';
import { failure, World } from '../world.js';

function setUp() {
  const world = new World();
  const { kv, clock } = world.process('a');
  const locks = createLocks(kv, { clock });
  return { world, locks, mutex: locks.mutex('x', { reentrant: true }) };
}
const codeOf = async (call: Promise<unknown>) => (await failure(call)).code;

describe('a reentrant lock', () => {
  test('29: a nested acquire obeys its timeout, and does not block later ones', async () => {
    const { world, mutex } = setUp();
    const result = await mutex.run(async () => {
      let leave!: () => void;
      const first = mutex.run(() => new Promise<void>((end) => (leave = end)));
      const codes = [mutex.acquire({ timeoutMs: 50 }), mutex.run(() => 'never', { timeoutMs: 50 })].map(codeOf);
      await world.pass(100);
      expect(await Promise.all(codes)).toEqual(['ERR_TIMEOUT', 'ERR_TIMEOUT']);
      leave();
      await first;
      return mutex.run(() => 'went in');
    });
    expect(result).toBe('went in');
    expect(await world.keys()).toEqual([]);
  });

  test('is not reentrant outside run: a second acquire waits', async () => {
    const { world, mutex } = setUp();
    const lock = await mutex.acquire();
    expect(await mutex.tryAcquire()).toBeUndefined();
    const next = mutex.acquire();
    await lock.release();
    expect((await next).token).toBeGreaterThan(lock.token);
    await (await next).release();
    expect(await world.keys()).toEqual([]);
  });

  test('fails with ERR_DEADLOCK instead of waiting for an unreleased nested acquire', async () => {
    const { world, mutex } = setUp();
    await mutex.run(async () => {
      const lock = await mutex.acquire();
      const again = [mutex.acquire(), mutex.tryAcquire(), mutex.run(() => undefined)];
      expect(await Promise.all(again.map(codeOf))).toEqual(['ERR_DEADLOCK', 'ERR_DEADLOCK', 'ERR_DEADLOCK']);
      await lock.release();
      await mutex.run(() => mutex.run(() => undefined));
    });
    expect(await world.keys()).toEqual([]);
  });

  test('stays held when a nested handle is released, and only that handle becomes invalid', async () => {
    const { mutex } = setUp();
    await mutex.run(async (outer) => {
      const check = async (inner: Lock, kv: Lock['kv']) => {
        expect([inner.held, inner.remainingMs(), inner.signal.aborted]).toEqual([false, 0, true]);
        expect(() => inner.assertHeld()).toThrow(/released/);
        expect(() => inner.cmp()).toThrow(/released/);
        expect(await codeOf(kv.put('k', 'late'))).toBe('ERR_LOCK_LOST');
      };
      const handle = await mutex.acquire();
      const { kv, signal } = handle;
      await handle.release();
      expect(signal.aborted).toBe(true);
      await check(handle, kv);
      const kept = await mutex.run((inner) => inner);
      await check(kept, kept.kv);
      expect([outer.held, outer.signal.aborted]).toEqual([true, false]);
      await outer.kv.put('k', 'in time');
    });
  });

  test('that is lost cannot be re-entered', async () => {
    const { world, locks, mutex } = setUp();
    const ran = mutex.run(async (lock) => {
      await locks.release({ name: 'x', token: lock.token });
      await world.settle();
      expect(lock.held).toBe(false);
      return Promise.all([mutex.acquire(), mutex.tryAcquire(), mutex.run(() => undefined)].map(codeOf));
    });
    expect(await codeOf(ran)).toBe('ERR_LOCK_LOST');
  });

  test('that was released inside run can be acquired anew by the same task', async () => {
    const { locks, mutex } = setUp();
    const plain = locks.mutex('plain');
    for (const each of [mutex, plain]) {
      const tokens = await each.run(async (lock) => {
        await lock.release();
        return each.run(({ token }) => [lock.token, token]);
      });
      expect(tokens[1]).toBeGreaterThan(tokens[0]!);
    }
  });
});
