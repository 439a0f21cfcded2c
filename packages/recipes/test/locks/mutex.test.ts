import { createLocks, type Lock } from '@coterie/recipes';
import { describe, expect, test } from 'vitest';
import { failure, type Process, threeProcesses, World } from '../world.js';

const mutexOf = ({ kv, clock }: Process, name = 'x') => createLocks(kv, { clock }).mutex(name);

describe('a mutex', () => {
  test('can be acquired and released, and leaves no key', async () => {
    const world = new World();
    const mutex = mutexOf(world.process('a'));
    const lock = await mutex.acquire();
    expect([lock.held, lock.signal.aborted, lock.remainingMs()]).toEqual([true, false, 9_000]);
    expect(await world.keys()).toHaveLength(1);
    expect(await lock.release()).toBe(true);
    expect(await lock.release()).toBe(false);
    expect([lock.held, lock.signal.aborted, lock.remainingMs()]).toEqual([false, true, 0]);
    expect(await world.keys()).toEqual([]);
  });

  test('needs one write to acquire without contention, and one to release', async () => {
    const world = new World();
    const process = world.process('a');
    const mutex = mutexOf(process);
    await (await mutex.acquire()).release();
    const before = process.writes;
    await (await mutex.acquire()).release();
    expect(process.writes - before).toBe(2);
  });

  test('is granted in FIFO order across processes', async () => {
    const world = new World();
    const processes = ['a', 'b', 'c'].map((name) => world.process(name));
    const order: string[] = [];
    const tokens: number[] = [];
    const inside = new Set<Lock>();
    const done = [];
    for (let i = 0; i < 30; i++) {
      const mutex = mutexOf(processes[i % 3]!);
      done.push(
        mutex.run(async (lock) => {
          inside.add(lock);
          expect(inside.size).toBe(1);
          await world.settle();
          order.push(`${i}`);
          tokens.push(lock.token);
          inside.delete(lock);
        }),
      );
      await world.settle();
    }
    await Promise.all(done);
    expect(order).toEqual(Array.from({ length: 30 }, (_, i) => `${i}`));
    expect(tokens).toEqual([...tokens].sort((a, b) => a - b));
    await world.settle();
    expect(await world.keys()).toEqual([]);
  });

  test('tryAcquire acquires a free lock, and leaves no key if it is held', async () => {
    const { world, a, b } = threeProcesses();
    const lock = await mutexOf(a).tryAcquire();
    expect(lock?.held).toBe(true);
    const keys = await world.keys();
    expect(await mutexOf(b).tryAcquire()).toBeUndefined();
    expect(await world.keys()).toEqual(keys);
    await lock?.release();
    expect((await mutexOf(b).tryAcquire())?.held).toBe(true);
  });

  test("run passes on the function's result or error, and releases the lock in both cases", async () => {
    const world = new World();
    const mutex = mutexOf(world.process('a'));
    expect(await mutex.run(() => 7)).toBe(7);
    const error = new Error('mine');
    expect(await failure(mutex.run(() => Promise.reject(error)))).toBe(error);
    expect(
      await failure(
        mutex.run(() => {
          throw error;
        }),
      ),
    ).toBe(error);
    expect(await world.keys()).toEqual([]);
  });

  test('run forwards an abort to the work, and releases the lock only after the work has ended', async () => {
    const world = new World();
    const mutex = mutexOf(world.process('a'));
    const controller = new AbortController();
    let held: boolean | undefined;
    const ran = mutex.run(
      async (lock) => {
        controller.abort(new Error('enough'));
        expect(lock.signal.reason).toEqual(new Error('enough'));
        await world.settle();
        held = lock.held;
        return 'done';
      },
      { signal: controller.signal },
    );
    expect(await ran).toBe('done');
    expect(held).toBe(true);
    expect(await world.keys()).toEqual([]);
  });

  test('run or acquire inside run fails with ERR_DEADLOCK for the same lock, but not for another', async () => {
    const world = new World();
    const { kv, clock } = world.process('a');
    const mutex = () => createLocks(kv, { clock }).mutex('x');
    const codes = await mutex().run(async () => [
      (await failure(mutex().run(() => undefined))).code,
      (await failure(mutex().acquire())).code,
      await createLocks(kv, { clock })
        .mutex('y')
        .run(() => 'fine'),
      await createLocks(kv.namespace('other/'), { clock })
        .mutex('x')
        .run(() => 'fine'),
    ]);
    expect(codes).toEqual(['ERR_DEADLOCK', 'ERR_DEADLOCK', 'fine', 'fine']);
  });

  test('a task that outlives the run that started it can acquire the lock again', async () => {
    const world = new World();
    const mutex = mutexOf(world.process('a'));
    let later: Promise<string> | undefined;
    await mutex.run(() => {
      later = world
        .settle()
        .then(() => world.settle())
        .then(() => mutex.run(() => 'fine'));
    });
    expect(await later).toBe('fine');
  });

  test('observe reports the current holder and waiters, then each change', async () => {
    const { world, a, b } = threeProcesses();
    const stop = new AbortController();
    const seen: unknown[] = [];
    const watching = (async () => {
      for await (const state of mutexOf(b).observe({ signal: stop.signal })) seen.push(state);
    })();
    await world.settle();
    const first = await mutexOf(a).acquire();
    await world.settle();
    const second = mutexOf(b).acquire();
    await world.settle();
    await first.release();
    const { token } = await second;
    await world.settle();
    stop.abort();
    await watching;
    expect(seen).toEqual([
      { waiters: 0 },
      { holder: { token: first.token, member: 'a' }, waiters: 0 },
      { holder: { token: first.token, member: 'a' }, waiters: 1 },
      { holder: { token, member: 'b' }, waiters: 0 },
    ]);
  });

  test('all() acquires several locks atomically, in whatever order they are named', async () => {
    const { world, a, b } = threeProcesses();
    const locksOf = ({ kv, clock }: Process) => createLocks(kv, { clock });
    const held = await locksOf(a).mutex('y').acquire();
    const both = locksOf(a).all(['x', 'y']);
    await world.settle();
    const other = locksOf(b).all(['y', 'x', 'x']);
    await world.settle();
    await held.release();
    const first = await both;
    await first.kv.put('k', '1');
    await first.release();
    await (await other).release();
    expect(await world.keys()).toEqual([]);
  });

  test('acquire with timeoutMs: 0 times out, and leaves no key', async () => {
    const world = new World();
    const { kv, clock } = world.process('a');
    expect((await failure(createLocks(kv, { clock }).mutex('x').acquire({ timeoutMs: 0 }))).code).toBe('ERR_TIMEOUT');
    expect(await world.keys()).toEqual([]);
  });
});
