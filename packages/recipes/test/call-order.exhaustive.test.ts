// The calls of recipes that take several steps. `benchmarks/src/habits/write-pairs.ts` tries pairs on a real peer.
import type { CoterieError } from '@coterie/errors';
import type { Kv } from '@coterie/kv';
import { describe, expect, it } from 'vitest';
import { createBarriers, createLocks, createQueue } from '../src/index.js';
import { failure, threeProcesses, type Process, type World } from './world.js';

interface Item {
  readonly writes: Readonly<Record<string, (n: number) => Promise<unknown>>>;
  read(): Promise<unknown>;
}

const items: Record<string, (kv: Kv, world: World) => Promise<Item>> = {
  async 'a job that has failed twice'(kv, world) {
    const queue = createQueue<number>(kv, { name: 'q', logger: false });
    const worker = queue.process(() => Promise.reject(new Error('no')));
    for (const data of [-1, -2]) {
      await queue.add(data, { id: 'x' });
      await world.settle();
    }
    await worker.close();
    const { cursor } = (await queue.failed())[1]!;
    const writes: Item['writes'] = {
      add: (n) => queue.add(n, { id: 'x' }),
      addBulk: (data) => queue.addBulk([{ data, id: 'x' }]),
      cancel: () => queue.cancel('x'),
      retry: () => queue.retry('x'),
      'retry the newer': () => queue.retry('x', { cursor }),
    };
    return { writes, read: () => queue.get('x') };
  },
  async 'a barrier'(kv) {
    // Another TTL than the lock's, so that the session has to be opened.
    const barrier = createBarriers(kv, { ttlMs: 5_000 }).barrier('b');
    const writes: Item['writes'] = {
      hold: () => barrier.hold(),
      ephemeral: () => barrier.hold({ ephemeral: true }),
      'ephemeral with a timeout': () => barrier.hold({ ephemeral: true, timeoutMs: 60_000 }),
      release: () => barrier.release(),
    };
    return { writes, read: () => barrier.release() };
  },
  async 'a latch'(kv) {
    const latch = createBarriers(kv).latch('l');
    await latch.init(9);
    const writes: Item['writes'] = {
      init: () => latch.init(9),
      countDown: (n) => latch.countDown(`party-${n}`),
      'countDown with a timeout': (n) => latch.countDown(`party-${n}`, { timeoutMs: 60_000 }),
      delete: () => latch.delete(),
    };
    return { writes, read: () => latch.countDown('last') };
  },
};

const views: Record<string, (process: Process) => Promise<Kv>> = {
  plain: async ({ kv }) => kv.namespace('app/'),
  fenced: async ({ kv }) => (await createLocks(kv).mutex('m').acquire()).kv,
};

/** Turns of the event loop that the first reads of the calls take. */
const readDelays = { 'reads are answered at once': [], 'a later read overtakes an earlier one': [9, 5, 1] };

const settled = (call: Promise<unknown>): Promise<unknown> =>
  call.catch((error: unknown) => (error as CoterieError).code);

const settings = Object.keys(views).flatMap((view) =>
  Object.entries(readDelays).map((delays) => [view, ...delays] as const),
);

describe.each(settings)('on a %s view, when %s', (view, _name, rangeTurns) => {
  it.each(Object.keys(items))('any three writes of %s apply in call order', async (name) => {
    async function open(): Promise<Item> {
      const { world, a } = threeProcesses({ timesRecipes: true });
      const item = await items[name]!(await views[view]!(a), world);
      a.rangeTurns.push(...rangeTurns);
      return item;
    }
    async function outcome(calls: string[], awaited: boolean): Promise<unknown[]> {
      const item = await open();
      const results: Promise<unknown>[] = [];
      for (const [n, call] of calls.entries()) {
        results.push(settled(item.writes[call]!(n)));
        if (awaited) await results.at(-1);
      }
      return [...(await Promise.all(results)), await settled(item.read())];
    }
    const names = Object.keys((await open()).writes);
    for (const calls of names.flatMap((a) => names.flatMap((b) => names.map((c) => [a, b, c]))))
      expect(await outcome(calls, false), calls.join()).toEqual(await outcome(calls, true));
  });
});

it('countDown calls that start together share one commit', async () => {
  const { a } = threeProcesses({ timesRecipes: true });
  const latch = createBarriers(a.kv).latch('l');
  await latch.init(3);
  a.writes = 0;
  expect([await Promise.all(['a', 'b', 'c'].map((party) => latch.countDown(party))), a.writes]).toEqual([[2, 1, 0], 1]);
});

it('a call that gives up while it waits for its turn changes nothing, and holds no later one', async () => {
  const { world, a } = threeProcesses({ timesRecipes: true });
  const queue = createQueue(a.kv, { name: 'q' });
  a.fates.push('answer-late');
  const first = queue.add(1, { id: 'x' });
  const canceled = failure(queue.cancel('x', { timeoutMs: 100 }));
  const second = queue.add(2, { id: 'x' });
  await world.pass(200);
  a.cut = false;
  expect(await canceled).toMatchObject({ code: 'ERR_TIMEOUT', outcome: 'not-applied' });
  expect(await Promise.all([first, second])).toMatchObject([{ added: true }, { added: false }]);
});

it('ephemeral holds that start together do not wait for the answers to each other', async () => {
  const { world, a } = threeProcesses({ timesRecipes: true });
  const barrier = createBarriers(a.kv).barrier('b');
  await barrier.hold({ ephemeral: true });
  await barrier.release();
  a.cut = true;
  a.writes = 0;
  const holds = Array.from({ length: 3 }, () => barrier.hold({ ephemeral: true }));
  await world.settle();
  const sent = a.writes;
  a.cut = false;
  expect([sent, await Promise.all(holds)]).toEqual([3, [true, false, false]]);
});

it('a release at any moment does not block the session of an ephemeral hold that waited for its turn', async () => {
  for (let microtasks = 0; microtasks < 20; microtasks++) {
    const { world, a } = threeProcesses({ timesRecipes: true });
    const barrier = createBarriers(a.kv).barrier('b');
    const controller = new AbortController();
    a.cut = true;
    // The hold waits behind a held put. An answer would separate the callers, so an abort gives it its turn.
    const earlier = [a.kv.update('k', () => '1'), settled(a.kv.put('k', '2', { signal: controller.signal }))];
    const held = barrier.hold({ ephemeral: true });
    await world.settle();
    controller.abort();
    for (let i = 0; i < microtasks; i++) await Promise.resolve();
    const both = Promise.all([held, barrier.release()]);
    a.cut = false;
    expect(await Promise.race([both, world.settle()]), `after ${microtasks} microtasks`).toEqual([true, true]);
    await Promise.all(earlier);
  }
});

it('a read sees the retry that was started just before it', async () => {
  const { world, a } = threeProcesses({ timesRecipes: true });
  const item = await items['a job that has failed twice']!(a.kv, world);
  expect(await Promise.all([item.writes['retry']!(0), item.read()])).toMatchObject([true, { state: 'waiting' }]);
});

it('a fenced countDown is refused after the loss of its lock, even right behind a plain one', async () => {
  const { a } = threeProcesses({ timesRecipes: true });
  const lock = await createLocks(a.kv).mutex('m').acquire();
  const [plain, fenced] = [a.kv, lock.kv].map((kv) => createBarriers(kv).latch('l'));
  await plain!.init(3);
  await lock.release();
  const calls = [plain!.countDown('a'), fenced!.countDown('b'), plain!.countDown('c')];
  expect(await Promise.all(calls.map(settled))).toEqual([2, 'ERR_LOCK_LOST', 1]);
});

it('a retry, an ephemeral hold and a countDown time out while they wait for their turn', async () => {
  const { world, a } = threeProcesses({ timesRecipes: true });
  const queue = createQueue(a.kv, { name: 'q' });
  const barriers = createBarriers(a.kv);
  const [barrier, latch] = [barriers.barrier('b'), barriers.latch('l')];
  a.cut = true;
  const earlier = [queue.add(1, { id: 'x' }), barrier.release(), latch.delete()];
  const limits = { timeoutMs: 100 };
  const calls = [queue.retry('x', limits), barrier.hold({ ...limits, ephemeral: true }), latch.countDown('a', limits)];
  const codes = await Promise.race([Promise.all(calls.map(settled)), world.pass(200)]);
  a.cut = false;
  await Promise.all(earlier);
  expect(codes).toEqual(['ERR_TIMEOUT', 'ERR_TIMEOUT', 'ERR_TIMEOUT']);
});

it('more ephemeral holds can start together than a lock can have waiters', async () => {
  const { a } = threeProcesses({ timesRecipes: true });
  const barrier = createBarriers(a.kv).barrier('b');
  const held = await Promise.all(Array.from({ length: 12_000 }, () => settled(barrier.hold({ ephemeral: true }))));
  expect([held[0], new Set(held.slice(1))]).toEqual([true, new Set([false])]);
});
