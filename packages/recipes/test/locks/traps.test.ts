import { createLocks, type Lock } from '@coterie/recipes';
import fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { failure, type Fate, type Process, threeProcesses } from '../world.js';

const ttlMs = 10_000;
const locksOf = ({ kv, clock }: Process) => createLocks(kv, { clock, ttlMs });
const mutexOf = (process: Process, name = 'x') => locksOf(process).mutex(name);

describe('trap', () => {
  test('1: a holder that was paused for longer than its TTL cannot write', async () => {
    const { world, a, b } = threeProcesses();
    const stale = await mutexOf(a).acquire();
    a.blocked = true;
    const next = mutexOf(b).acquire();
    await world.pass(3 * ttlMs);
    const lock = await next;
    expect(lock.token).toBeGreaterThan(stale.token);
    await lock.kv.put('state', 'b');
    // Even one that believes to hold: the store compares.
    const writes = a.kv.txn({ compare: [stale.cmp()], success: [a.kv.op.put('state', 'a')] });
    expect((await writes).succeeded).toBe(false);
    expect(await failure(stale.kv.put('state', 'a'))).toMatchObject({ code: 'ERR_LOCK_LOST', outcome: 'not-applied' });
    expect((await b.kv.get('state'))?.value).toBe('b');
  });

  test("1: the first fenced write detects that the lock's key was deleted, and marks the lock as lost", async () => {
    const { a, b } = threeProcesses();
    const lock = await mutexOf(a).acquire();
    await b.kv.delete({ prefix: '~recipes/mutex/' });
    expect(lock.held).toBe(true);
    expect((await failure(lock.kv.put('k', 'v'))).code).toBe('ERR_LOCK_LOST');
    expect([lock.held, lock.signal.aborted]).toEqual([false, true]);
    expect(await b.kv.get('k')).toBeUndefined();
  });

  test('2: a waiter that lost its session never gets the lock, even after the holder releases it', async () => {
    const { world, a, b } = threeProcesses();
    const lock = await mutexOf(a).acquire();
    const waiting = failure(mutexOf(b).acquire());
    await world.settle();
    b.blocked = true;
    await world.pass(2 * ttlMs);
    await lock.release();
    b.blocked = false;
    await world.pass(100);
    expect((await waiting).code).toBe('ERR_LOCK_LOST');
    expect(await world.keys()).toEqual([]);
  });

  test('3: a waiter that lost its session fails without waiting for a release', async () => {
    const { world, a, b } = threeProcesses();
    await mutexOf(a).acquire();
    const waiting = failure(mutexOf(b).acquire());
    await world.settle();
    b.cut = true;
    await world.pass(ttlMs + 200);
    expect((await waiting).code).toBe('ERR_LOCK_LOST');
  });

  test('4: a release whose response was lost does not affect the next holder', async () => {
    const { world, a, b } = threeProcesses();
    const first = await mutexOf(a).acquire();
    a.fates.push('answer-lost');
    const released = failure(first.release());
    const second = await mutexOf(b).acquire();
    expect(await released).toMatchObject({ code: 'ERR_TIMEOUT', outcome: 'unknown' });
    await first.close();
    await world.pass(1_000);
    expect(second.held).toBe(true);
    await second.kv.put('k', 'b');
  });

  test('5: callers in one process share a session, but still exclude each other', async () => {
    const { world, a } = threeProcesses();
    let inside = 0;
    let most = 0;
    const work = Array.from({ length: 5 }, () =>
      mutexOf(a).run(async () => {
        most = Math.max(most, ++inside);
        await world.settle();
        inside--;
      }),
    );
    await world.settle();
    expect(await a.kv.leases()).toHaveLength(1);
    await Promise.all(work);
    expect(most).toBe(1);
  });

  test('7: fencing tokens increase from holder to holder, across releases, crashes and aborts', async () => {
    const ends = fc.array(fc.constantFrom('release', 'kill', 'give up'), { minLength: 2, maxLength: 8 });
    await fc.assert(
      fc.asyncProperty(ends, async (how) => {
        const { world, a } = threeProcesses();
        const first = await mutexOf(a).acquire();
        const tokens = [first.token];
        const giveUp = new AbortController();
        for (const [at, end] of how.entries()) {
          const process = world.process(`p${at}`);
          const signal = end === 'give up' ? giveUp.signal : undefined;
          mutexOf(process)
            .acquire({ signal })
            .then(
              async (lock) => {
                tokens.push(lock.token);
                if (end === 'kill') process.kill();
                else await lock.release();
              },
              () => undefined,
            );
          await world.settle();
        }
        giveUp.abort();
        await first.release();
        await world.pass(how.length * 1.2 * ttlMs);
        expect(tokens).toHaveLength(1 + how.filter((end) => end !== 'give up').length);
        expect(tokens).toEqual([...tokens].sort((x, y) => x - y));
      }),
      { numRuns: 15 },
    );
  });

  test('10: held is false immediately after the event loop was blocked for the TTL', async () => {
    const { world, a } = threeProcesses();
    const lock = await mutexOf(a).acquire();
    a.blocked = true;
    await world.pass(ttlMs);
    expect(lock.held).toBe(false);
    expect(() => lock.assertHeld()).toThrow(/lock 'x'/);
    expect(lock.remainingMs()).toBe(0);
  });

  test.each<Fate>(['answered', 'answer-lost', 'lost'])(
    '12, 16: a wait that is aborted at any moment leaves no key (first write: %s)',
    async (fate) => {
      for (let turns = 0; turns < 14; turns++) {
        const { world, a, b } = threeProcesses();
        const holder = await mutexOf(a).acquire();
        const signal = new AbortController();
        b.fates.push('answered', fate);
        const given = mutexOf(b)
          .acquire({ signal: signal.signal })
          .catch(() => undefined);
        for (let i = 0; i < turns; i++) await new Promise(setImmediate);
        signal.abort();
        await given;
        await world.pass(500);
        await holder.release();
        await world.settle();
        expect(await world.keys()).toEqual([]);
        expect((await mutexOf(a).tryAcquire())?.held).toBe(true);
      }
    },
  );

  test("13, 14: a partitioned holder's signal aborts before the lock is granted to another process", async () => {
    const { world, a, b } = threeProcesses();
    const lock = await mutexOf(a).acquire();
    await world.pass(4_000);
    a.cut = true;
    let taken = false;
    void mutexOf(b)
      .acquire()
      .then(() => (taken = true));
    let toldFirst: boolean | undefined;
    lock.signal.addEventListener('abort', () => (toldFirst = !taken));
    await world.pass(2 * ttlMs);
    expect([toldFirst, taken]).toEqual([true, true]);
    expect(lock.signal.reason).toMatchObject({ code: 'ERR_LOCK_LOST' });
  });

  test('15: a lock that is granted after a long wait still has enough of its TTL left', async () => {
    const { world, a, b } = threeProcesses();
    const lock = await mutexOf(a).acquire();
    const waiting = mutexOf(b).acquire();
    await world.pass(5 * ttlMs);
    await lock.release();
    expect((await waiting).remainingMs()).toBeGreaterThan(ttlMs / 4);
  });

  test('18: a release wakes one waiter, however many there are', async () => {
    const { world, a, b } = threeProcesses();
    const waiters = 300;
    let granted = 0;
    const first = await mutexOf(a).acquire();
    const done = Array.from({ length: waiters }, () =>
      mutexOf(b).run(() => {
        granted++;
      }),
    );
    await world.settle();
    const before = b.watchBatches;
    await first.release();
    await Promise.all(done);
    expect(granted).toBe(waiters);
    // What comes in is one change for each entry that went.
    expect(b.watchBatches - before).toBeLessThanOrEqual(waiters + 1);
  });

  test('19: a waiter does not miss a release that happens while it reads the queue', async () => {
    for (let turns = 0; turns < 20; turns++) {
      const { world, a, b } = threeProcesses();
      const lock = await mutexOf(a).acquire();
      const waiting = mutexOf(b).acquire();
      for (let i = 0; i < turns; i++) await new Promise(setImmediate);
      await lock.release();
      await world.settle();
      expect((await waiting).held).toBe(true);
    }
  });

  test('20: a wait rejects with ERR_CLOSED when the store closes', async () => {
    const { world, a, b } = threeProcesses();
    await mutexOf(a).acquire();
    const waiting = failure(mutexOf(b).acquire());
    await world.settle();
    await b.close();
    expect((await waiting).code).toBe('ERR_CLOSED');
  });

  test('20: a wait rejects, and is not granted the lock, when its watch ends', async () => {
    const { world, a, b } = threeProcesses();
    const lock = await mutexOf(a).acquire();
    const waiting = failure(mutexOf(b).acquire());
    await world.settle();
    b.watchesEnd = true;
    // Somebody else comes, so that there is something to tell.
    void mutexOf(a).acquire();
    expect(lock.held).toBe(true);
    expect((await waiting).code).toBe('ERR_CLOSED');
  });

  test('21: names with separators or special characters do not collide', async () => {
    const names = fc.uniqueArray(
      fc.string({ minLength: 1, maxLength: 6, unit: fc.constantFrom('a', 'b', '/', '%', '.', '~', '\u0000', 'é') }),
      {
        minLength: 2,
        maxLength: 8,
      },
    );
    await fc.assert(
      fc.asyncProperty(names, async (all) => {
        const { world, a } = threeProcesses();
        const locks: (Lock | undefined)[] = [];
        for (const name of all) locks.push(await mutexOf(a, name).tryAcquire());
        expect(locks.every((lock) => lock?.held)).toBe(true);
        for (const lock of locks) await lock!.release();
        expect(await world.keys()).toEqual([]);
      }),
      { numRuns: 50 },
    );
  });

  test('22: waiters are served in commit order, despite clock skew', async () => {
    const { world, a, b, c } = threeProcesses();
    b.clock.ms -= 900;
    b.clock.wallMs -= 3_600_000;
    c.clock.wallMs += 3_600_000;
    const held = await mutexOf(a).acquire();
    const order: string[] = [];
    const queue = [];
    for (const process of [c, b, a]) {
      queue.push(mutexOf(process).run(() => void order.push(process === a ? 'a' : process === b ? 'b' : 'c')));
      await world.settle();
    }
    await held.release();
    await Promise.all(queue);
    expect(order).toEqual(['c', 'b', 'a']);
  });

  test('23: new readers do not starve a waiting writer, which can downgrade to a read lock', async () => {
    const { world, a, b } = threeProcesses();
    const [rw, other] = [locksOf(a).rw('doc'), locksOf(b).rw('doc')];
    const first = await rw.read();
    const second = await other.read();
    const writing = other.write();
    await world.settle();
    const late = rw.read();
    await world.settle();
    await first.release();
    await second.release();
    const writer = await writing;
    let lateIn = false;
    void late.then(() => (lateIn = true));
    await world.settle();
    expect(lateIn).toBe(false);
    const reader = await writer.downgrade();
    await late;
    expect([writer.held, reader.held, reader.token]).toEqual([false, true, writer.token]);
    await writer.close();
    expect(reader.held).toBe(true);
    await reader.kv.put('k', 'v');
    await reader.release();
    await (await late).release();
    expect(await world.keys()).toEqual([]);
  });

  test("24: a crashed holder's permits are released, and all processes share one limit", async () => {
    const { world, a, b, c } = threeProcesses();
    const semaphoreOf = (process: Process, limit = 4) => locksOf(process).semaphore('gpu', { limit });
    await semaphoreOf(a).acquire({ permits: 3 });
    expect((await failure(semaphoreOf(b, 6).acquire())).message).toMatch(/limit 4 .* 6 here/);
    expect(await semaphoreOf(b).tryAcquire({ permits: 2 })).toBeUndefined();
    const one = await semaphoreOf(b).tryAcquire();
    expect(one?.held).toBe(true);
    a.kill();
    const all = semaphoreOf(c).acquire({ permits: 3 });
    await world.pass(2 * ttlMs);
    expect((await all).held).toBe(true);
    expect(await semaphoreOf(b).tryAcquire()).toBeUndefined();
  });

  test('24: lowering the limit revokes no permits, and fails waiters that need more than the new limit', async () => {
    const { world, a, b } = threeProcesses();
    const [gpu, other] = [locksOf(a).semaphore('gpu', { limit: 4 }), locksOf(b).semaphore('gpu', { limit: 4 })];
    const held = [await gpu.acquire(), await other.acquire(), await gpu.acquire({ permits: 2 })];
    const large = failure(other.acquire({ permits: 3 }));
    await world.settle();
    expect((await failure(gpu.setLimit(2, { expect: 3 }))).code).toBe('ERR_CONFLICT');
    await gpu.setLimit(2, { expect: 4 });
    expect((await large).message).toMatch(/2 permits in total; 3/);
    const small = other.acquire();
    await world.settle();
    expect(held.every((lock) => lock.held)).toBe(true);
    await held[0]!.release();
    await held[1]!.release();
    await world.settle();
    let inside = false;
    void small.then(() => (inside = true));
    await world.settle();
    expect(inside).toBe(false);
    await held[2]!.release();
    expect((await small).held).toBe(true);
    expect((await failure(gpu.acquire({ permits: 3 }))).code).toBe('ERR_CONFLICT');
  });

  test('28: released locks leave no keys, leases or timers, however many names were used', async () => {
    const { world, a } = threeProcesses();
    await Promise.all(Array.from({ length: 500 }, (_, i) => mutexOf(a, `name ${i}`).run(() => undefined)));
    expect(await world.keys()).toEqual([]);
    await world.pass(3 * ttlMs);
    // Nor does the session, once nobody needs it.
    expect(await a.kv.leases()).toEqual([]);
    expect(a.clock.timers.size).toBe(0);
  });

  test('29: concurrent nested calls of a reentrant lock run one at a time', async () => {
    const { world, a } = threeProcesses();
    const mutex = locksOf(a).mutex('x', { reentrant: true });
    let inside = 0;
    const inner = (lock: Lock) =>
      mutex.run(async (same) => {
        expect([++inside, same.token, same.held]).toEqual([1, lock.token, true]);
        await world.settle();
        await same.release();
        expect(lock.held).toBe(true);
        inside--;
      });
    let forked: Promise<void> | undefined;
    await mutex.run(async (lock) => {
      await Promise.all([inner(lock), inner(lock), inner(lock)]);
      const again = await mutex.acquire();
      await again.release();
      expect(lock.held).toBe(true);
      forked = inner(lock);
    });
    expect(inside).toBe(0);
    await forked;
    expect(await world.keys()).toEqual([]);
  });

  test('30: held is false immediately after a system sleep longer than the TTL', async () => {
    const { a } = threeProcesses();
    const lock = await mutexOf(a).acquire();
    a.clock.wallMs += 2 * ttlMs;
    expect(lock.held).toBe(false);
  });

  test('31: a backward jump of the system clock neither ends nor extends a lock', async () => {
    const { world, a } = threeProcesses();
    const lock = await mutexOf(a).acquire();
    a.clock.wallMs -= 3_600_000;
    await world.pass(3 * ttlMs);
    expect(lock.held).toBe(true);
    a.cut = true;
    a.clock.wallMs -= 3_600_000;
    await world.pass(ttlMs);
    expect(lock.held).toBe(false);
  });
});

describe('a force-released lock', () => {
  test('reports to its holder who released it, and passes to the next waiter', async () => {
    const { world, a, b, c } = threeProcesses();
    const lock = await mutexOf(a).acquire();
    const next = mutexOf(b).acquire();
    await world.settle();
    expect(await locksOf(c).release({ name: 'x', token: lock.token + 1000 })).toBe(false);
    expect(await locksOf(c).release({ name: 'x', token: lock.token })).toBe(true);
    expect((await next).held).toBe(true);
    await world.settle();
    expect([lock.held, (lock.signal.reason as Error).message]).toEqual([
      false,
      "lock 'x': 'x' was force-released by c",
    ]);
    expect((await failure(lock.kv.put('k', 'v'))).code).toBe('ERR_LOCK_LOST');
    await (await next).release();
    expect(await world.keys()).toEqual([]);
  });
});

describe('closing the store', () => {
  test('signals the work under a lock to stop, and waits for it before releasing the lock', async () => {
    const { world, a, b } = threeProcesses();
    const events: string[] = [];
    const work = mutexOf(a).run(async (lock) => {
      await new Promise((stop) => lock.signal.addEventListener('abort', stop));
      await world.settle();
      await lock.kv.put('state', 'tidy');
      events.push('stopped');
    });
    await world.settle();
    void mutexOf(b)
      .acquire()
      .then(() => events.push('next'));
    await world.settle();
    await a.close();
    await work;
    await world.settle();
    expect(events).toEqual(['stopped', 'next']);
    expect((await b.kv.get('state'))?.value).toBe('tidy');
  });
});
