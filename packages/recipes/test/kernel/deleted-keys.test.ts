import type { Kv } from '@coterie/kv';
import { describe, expect, it } from 'vitest';
import { createBarriers, createElections, createIds, createLocks, createSingletons } from '../../src/index.js';
import { failure, threeProcesses, type Process } from '../world.js';

const optionsOf = ({ clock }: Process) => ({ clock, ttlMs: 10_000 });
const locksOf = (process: Process, kv: Kv = process.kv) => createLocks(kv, optionsOf(process));
/** Two sweeps of the guard, on a clock that moves in steps of 50 ms. */
const guardMs = 100;

async function deleteKey(kv: Kv, prefix: string, index = 0): Promise<void> {
  const { entries } = await kv.range({ prefix }, { keysOnly: true });
  await kv.delete(entries[index]!.key);
}

const deletions: [string, (kv: Kv) => Promise<unknown>][] = [
  ['all keys', (kv) => kv.delete({ all: true })],
  ['a range', (kv) => kv.delete({ prefix: '~recipes/' })],
  ['one key', (kv) => deleteKey(kv, '~recipes/')],
];

const holders: [string, (process: Process) => Promise<{ readonly signal: AbortSignal; readonly held?: boolean }>][] = [
  ['a mutex', (process) => locksOf(process).mutex('m').acquire()],
  ['a read lock', (process) => locksOf(process).rw('m').read()],
  ['a downgraded lock', async (process) => (await locksOf(process).rw('m').write()).downgrade()],
  ['a permit', (process) => locksOf(process).semaphore('m', { limit: 2 }).acquire()],
  ['several locks', (process) => locksOf(process).all(['m', 'n'])],
  ['a leadership', (process) => createElections(process.kv, optionsOf(process)).election('m').campaign()],
  ['a barrier entry', (process) => createBarriers(process.kv, optionsOf(process)).doubleBarrier('m', 1).enter()],
];

describe.each(deletions)('deleting %s', (_what, remove) => {
  it.each(holders)('revokes %s, however long it was held', async (_name, take) => {
    for (const [heldMs, noticedMs] of [
      [0, guardMs],
      [guardMs, 0],
    ] as const) {
      const { world, a, b } = threeProcesses();
      const hold = await take(a);
      await world.pass(heldMs);
      await remove(b.kv);
      await world.pass(noticedMs);
      expect(hold.held).not.toBe(true);
      expect(hold.signal.reason).toMatchObject({ code: 'ERR_LOCK_LOST' });
      expect(String(hold.signal.reason)).toContain('deleted');
      expect(await world.keys()).toEqual([]);
    }
  });
});

describe('a holder', () => {
  it('notices a deletion whose revision is compacted', async () => {
    const { world, a, b } = threeProcesses();
    const [gone, kept] = [await locksOf(a).mutex('gone').acquire(), await locksOf(a).mutex('kept').acquire()];
    await b.kv.delete({ prefix: '~recipes/mutex/gone/' });
    await b.kv.compact((await b.kv.put('k', 'v')).revision);
    await world.pass(2 * guardMs);
    expect([gone.held, kept.held]).toEqual([false, true]);
  });

  it('notices that its lease was revoked before the next renewal', async () => {
    const { world, a, b } = threeProcesses();
    const lock = await locksOf(a).mutex('m').acquire();
    await (await b.kv.attachLease((await b.kv.leases())[0]!.id)).revoke();
    await world.pass(guardMs);
    expect(lock.held).toBe(false);
  });

  it('of several locks is fenced by each of their keys', async () => {
    const { world, a, b } = threeProcesses();
    const lock = await locksOf(a).all(['m', 'n']);
    await b.kv.delete({ prefix: '~recipes/mutex/n/' });
    expect((await failure(lock.kv.put('k', 'v'))).code).toBe('ERR_LOCK_LOST');
    await world.settle();
    expect(await world.keys()).toEqual([]);
  });

  it('that works as leader stops and campaigns again', async () => {
    const { world, a, b } = threeProcesses();
    const tokens: number[] = [];
    const work = createElections(a.kv, optionsOf(a))
      .election('e')
      .runWhileLeader(async ({ token, signal }) => {
        if (tokens.push(token) === 1) await new Promise((stop) => signal.addEventListener('abort', stop));
      });
    await world.settle();
    await b.kv.delete({ all: true });
    await world.pass(guardMs);
    await work;
    expect(tokens[1]).toBeGreaterThan(tokens[0]!);
  });
});

describe('a waiter whose key is deleted', () => {
  it('fails, and the others keep their order', async () => {
    const { world, a, b, c } = threeProcesses();
    const first = await locksOf(a).mutex('m').acquire();
    const second = failure(locksOf(b).mutex('m').acquire());
    await world.settle();
    let third = false;
    void locksOf(c)
      .mutex('m')
      .run(() => (third = true));
    await world.settle();
    await deleteKey(a.kv, '~recipes/mutex/', 1);
    expect((await second).code).toBe('ERR_LOCK_LOST');
    await world.pass(guardMs);
    expect([first.held, third]).toEqual([true, false]);
    await first.release();
    await world.settle();
    expect(third).toBe(true);
  });

  it('fails if it waits for several locks and its turn has come for one of them', async () => {
    const { world, a, b } = threeProcesses();
    await locksOf(a).mutex('n').acquire();
    const both = failure(locksOf(b).all(['m', 'n']));
    await world.settle();
    await a.kv.delete({ prefix: '~recipes/mutex/m/' });
    await world.pass(guardMs);
    expect((await both).code).toBe('ERR_LOCK_LOST');
    expect(await world.keys()).toHaveLength(1);
  });

  it('fails at a double barrier', async () => {
    const { world, a, b } = threeProcesses();
    const entered = failure(createBarriers(a.kv, optionsOf(a)).doubleBarrier('b', 2).enter());
    await world.settle();
    await b.kv.delete({ all: true });
    await world.pass(guardMs);
    expect((await entered).code).toBe('ERR_LOCK_LOST');
  });

  it('fails at a latch, unless the latch is created again', async () => {
    const { world, a, b } = threeProcesses();
    const latch = createBarriers(a.kv, optionsOf(a)).latch('l');
    let code: string | undefined;
    void failure(latch.wait()).then((error) => (code = error.code));
    await world.pass(3_000);
    await latch.init(2);
    await latch.delete();
    await world.pass(1_000);
    await latch.init(2);
    await world.pass(3_000);
    expect(code).toBeUndefined();
    await b.kv.delete({ all: true });
    await world.pass(3_000);
    expect(code).toBe('ERR_CONFLICT');
    expect(a.clock.timers.size).toBe(0);
  });

  it('fails as the caller of a singleton that has not seen its request yet', async () => {
    const { world, a, b } = threeProcesses();
    const desk = createSingletons(a.kv, optionsOf(a)).singleton<{ serve(): void }>('desk');
    a.fates.push('answered', 'answer-late');
    const call = failure(desk.call('serve'));
    await world.settle();
    await b.kv.delete({ all: true });
    a.cut = false;
    expect(await call).toMatchObject({ code: 'ERR_LEADER_LOST', outcome: 'unknown' });
  });
});

describe('after all keys were deleted', () => {
  it('a singleton serves again', async () => {
    const { world, a, b } = threeProcesses();
    createSingletons(a.kv, optionsOf(a)).singleton('desk', { serve: () => 'served' });
    await world.settle();
    await b.kv.delete({ all: true });
    const call = createSingletons(b.kv, optionsOf(b)).singleton<{ serve(): string }>('desk').call('serve');
    await world.pass(2 * guardMs);
    expect(await call).toBe('served');
  });

  it('an id block does not repeat its ids', async () => {
    const { a } = threeProcesses();
    const block = createIds(a.kv).block('order', { size: 2, max: 12 });
    const ids: number[] = [];
    for (let taken = 0; taken < 12; taken++) {
      if (taken % 5 === 4) await a.kv.delete({ all: true });
      ids.push(await block.take());
    }
    expect(ids).toEqual(Array.from({ length: 12 }, (_, index) => index + 1));
    await a.kv.delete({ all: true });
    expect((await failure(block.take())).code).toBe('ERR_CONFLICT');
  });
});

describe('the watches of a session', () => {
  it('do not grow with short locks', async () => {
    const { a } = threeProcesses();
    for (let round = 0; round < 20; round++)
      await locksOf(a)
        .mutex(`m${round}`)
        .run(() => undefined);
    expect(a.watchesOpened).toBe(1);
  });

  it('do not grow with namespaces, in each of which a holder learns who released its lock', async () => {
    const { world, a, b } = threeProcesses();
    for (let user = 0; user < 20; user++) {
      const lock = await locksOf(a, a.kv.namespace(`${user}/`))
        .mutex('m')
        .acquire();
      await locksOf(b, b.kv.namespace(`${user}/`)).release({ name: 'm', token: lock.token });
      await world.pass(guardMs);
      expect(String(lock.signal.reason)).toContain('force-released by b');
    }
    expect(a.openWatches).toBeLessThanOrEqual(4);
    expect((await b.kv.range({ all: true })).entries).toEqual([]);
  });

  it('are shared by locks that are held for long', async () => {
    const { world, a, b } = threeProcesses();
    const locks = [];
    for (let index = 0; index < 200; index++) {
      locks.push(await locksOf(a).mutex(`m${index}`).acquire());
      await world.pass(50);
    }
    expect(a.openWatches).toBeLessThan(25);
    await b.kv.delete({ prefix: '~recipes/mutex/m7/' });
    await world.pass(guardMs);
    expect(locks.flatMap(({ held }, index) => (held ? [] : [index]))).toEqual([7]);
    for (const lock of locks) await lock.release();
    expect(a.openWatches).toBe(1);
  });
});
