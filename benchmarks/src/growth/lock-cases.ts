import { createLocks, type AnyKv } from 'coterie';
import { atOnce, cycling, fill, growthCase, inTurn, type GrowthCase } from './growth-case.js';

const nothing = (): undefined => undefined;
const release = async (lock: Promise<{ release(): Promise<unknown> } | undefined>) => (await lock)?.release();

/** Each kind of lock, as one acquire and release. */
const kinds: Record<string, (kv: AnyKv, name: string, n: number) => Promise<unknown>> = {
  mutex: (kv, name) => createLocks(kv).mutex(name).run(nothing),
  rw: (kv, name, n) => release(n % 4 === 0 ? createLocks(kv).rw(name).write() : createLocks(kv).rw(name).read()),
  semaphore: (kv, name) => createLocks(kv).semaphore(name, { limit: 5 }).run(nothing),
};

/** The dimensions that all recipes with a wait queue have. */
export function queueCases(kind: string, operation: string, use: (typeof kinds)[string]): GrowthCase[] {
  return [
    growthCase(`${kind}-waiters`, `${operation}, all in one tick`, 500, ({ peer, size }) => {
      return () => atOnce(size, (n) => use(peer, 'one', n));
    }),
    growthCase(`${kind}-names`, `${operation}, all in one tick`, 500, ({ peer, size }) => {
      return () => atOnce(size, (n) => use(peer, `name-${n}`, n));
    }),
    {
      name: `${kind}-processes`,
      operation: `${operation}, contended`,
      size: 3,
      documented: `docs/recipes/${kind === 'election' ? 'leadership' : 'locks'}.md`,
      async prepare({ clients, size }) {
        const all = await clients(size);
        return async () => 5 * (await atOnce(size, (n) => inTurn(5, (round) => use(all[n]!, 'one', n + round))));
      },
    },
  ];
}

export const lockCases: readonly GrowthCase[] = [
  ...Object.entries(kinds).flatMap(([kind, use]) => queueCases(kind, 'lock', use)),
  growthCase('mutex-remote-waiters', 'lock by a client, all in one tick', 500, async ({ clients, size }) => {
    const mutex = createLocks((await clients(1))[0]!).mutex('one');
    return () => atOnce(size, () => mutex.run(nothing));
  }),
  growthCase('mutex-held', 'lock beside held locks', 500, async ({ peer, size }) => {
    const locks = createLocks(peer);
    await fill(size, (n) => locks.mutex(`held-${n}`).acquire());
    return cycling(10, (n) => locks.mutex(`name-${n}`).run(nothing));
  }),
  growthCase('mutex-history', 'lock after earlier holders', 200, async ({ peer, size }) => {
    const mutex = createLocks(peer).mutex('one');
    await atOnce(size, () => mutex.run(nothing));
    return () => inTurn(100, () => mutex.run(nothing));
  }),
  growthCase('mutex-observed-waiters', 'lock with an observer', 200, ({ peer, size }) => {
    const mutex = createLocks(peer).mutex('one');
    void (async () => {
      for await (const { waiters } of mutex.observe()) if (waiters >= size) throw new Error('too many waiters');
    })();
    return () => atOnce(size, () => mutex.run(nothing));
  }),
  growthCase('mutex-try-waiters', 'tryAcquire that fails', 200, async ({ peer, size }) => {
    const mutex = createLocks(peer).mutex('one');
    await mutex.acquire();
    // They wait until the peer closes.
    atOnce(size, () => mutex.acquire()).catch(nothing);
    // Calls keep their order, so all of them are in the queue after this one.
    await mutex.tryAcquire();
    return () => inTurn(20, () => mutex.tryAcquire());
  }),
  growthCase('semaphore-remote-holders', 'acquire by a client', 200, async ({ peer, clients, size }) => {
    const semaphoreOf = (kv: AnyKv) => createLocks(kv).semaphore('one', { limit: size + 1 });
    await fill(size, () => semaphoreOf(peer).acquire());
    const semaphore = semaphoreOf((await clients(1))[0]!);
    // A process reads the holders once.
    await semaphore.run(nothing);
    return () => inTurn(20, () => semaphore.run(nothing));
  }),
  growthCase('rw-holders', 'read lock', 200, async ({ peer, size }) => {
    const rw = createLocks(peer).rw('one');
    await fill(size, () => rw.read());
    return () => inTurn(20, () => release(rw.read()));
  }),
  ...(['acquire', 'tryAcquire'] as const).map((method): GrowthCase =>
    growthCase(
      method === 'acquire' ? 'semaphore-holders' : 'semaphore-try-holders',
      method,
      200,
      async ({ peer, size }) => {
        const semaphore = createLocks(peer).semaphore('one', { limit: size + 1 });
        await fill(size, () => semaphore.acquire());
        return () => inTurn(20, () => release(semaphore[method]()));
      },
    ),
  ),
  growthCase('semaphore-full-holders', 'tryAcquire that fails', 200, async ({ peer, size }) => {
    const semaphore = createLocks(peer).semaphore('one', { limit: size });
    await fill(size, () => semaphore.acquire());
    return () => inTurn(20, () => semaphore.tryAcquire());
  }),
];
