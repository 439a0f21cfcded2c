import { createKv, type Kv } from '@coterie/kv';
import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { createCache, createIds, createRateLimiter, createRegistry, createTopics } from '../../src/index.js';
import { World, type Process } from '../world.js';

// Each recipe is used through two or three handles. A seed chooses their options (equal, missing or different), their
// processes (one or several), and whether each is kept or created for every call.

const seeds = Array.from({ length: Number(process.env['HANDLE_SEEDS'] ?? 18) }, (_, seed) => seed);
const upTo = (count: number): number[] => [...Array(count).keys()];
const dayMs = 86_400_000;

function randomOf(seed: number) {
  const numbers = fc.sample(fc.noBias(fc.nat()), { seed, numRuns: 500 });
  let drawn = 0;
  const nextInt = (bound: number): number => numbers[drawn++ % numbers.length]! % bound;
  return {
    nextInt,
    chance: (share: number): boolean => nextInt(100) < 100 * share,
    pick: <T>(items: readonly T[]): T => items[nextInt(items.length)]!,
  };
}

interface User<O, H> {
  readonly process: Process;
  readonly options: O | undefined;
  readonly handle: () => H;
}

/** The first user always has the first options. Any 18 seeds in a row cover all kinds of scenes. */
function sceneOf<O, H>(seed: number, [usual, other]: readonly [O, O], create: (kv: Kv, options?: O) => H) {
  const random = randomOf(seed);
  const world = new World({ timesRecipes: true });
  const mixes = [[usual], [undefined], [other, undefined]];
  const mix = mixes[seed % 3]!;
  const isOneProcess = Math.floor(seed / 3) % 2 === 0;
  const keptShare = [0, 0.5, 1][Math.floor(seed / 6) % 3]!;
  const first = world.process('first');
  const users = upTo(2 + random.nextInt(2)).map((at): User<O, H> => {
    const process = at === 0 || isOneProcess ? first : world.process(`process-${at}`);
    const options = at === 0 ? usual : mix[(at - 1) % mix.length];
    const kept = random.chance(keptShare) ? create(process.kv, options) : undefined;
    return { process, options, handle: () => kept ?? create(process.kv, options) };
  });
  const processes = [...new Set(users.map(({ process }) => process))];
  const writes = (): number => processes.reduce((sum, process) => sum + process.writes, 0);
  return { world, random, users, processes, writes };
}

describe.each(seeds)('handles of seed %i', (seed) => {
  it('keep the retention of a topic, and the order of its messages', async () => {
    const usual = [{ count: 20, ms: 30 * dayMs }, { count: 20 }, { ms: 3_600_000 }][randomOf(seed + 1).nextInt(3)]!;
    const choices: [{ count?: number; ms?: number }, { count?: number; ms?: number }] = [
      usual,
      { count: 30, ms: 2 * dayMs },
    ];
    const { world, random, users } = sceneOf(seed, choices, (kv, retention) =>
      createTopics(kv).topic<number>('orders', { retention }),
    );
    const given = users.flatMap(({ options }) => options ?? []);
    const counts = given.map(({ count }) => count ?? 10_000);
    const lifetimes = given.map(({ ms }) => ms ?? dayMs);
    const store = createKv(world.engine);
    await users[0]!.handle().publish(-1);
    await world.pass(5_000, 1_000);
    let next = 0;
    let retained = 1;
    for (const user of [...users, random.pick(users)]) {
      // A few messages get only one trim, so a later one cannot hide its mistake.
      const added = user === users[0] ? 40 : random.pick([4, 40]);
      // Some start while earlier ones are unanswered.
      const publishes: Promise<unknown>[] = [];
      for (let n = 0; n < added; n++) {
        publishes.push(user.handle().publish(next++));
        for (let ticks = random.nextInt(8); ticks > 0; ticks--) await Promise.resolve();
      }
      await Promise.all(publishes);
      await world.pass(10_000, 1_000);
      const { entries } = await store.range({ prefix: '~recipes/topic/orders/messages/' });
      const messages = [...entries].sort((a, b) => a.modRevision - b.modRevision);
      expect(messages.length).toBeGreaterThanOrEqual(Math.min(...counts, next));
      expect(messages.length).toBeLessThanOrEqual(Math.max(...counts));
      // A handle's own options override the stored ones.
      const { count, ms } = user.options ?? {};
      if (count !== undefined) expect(messages.length).toBe(Math.min(count, retained + added));
      retained = messages.length;
      expect(messages.map(({ value }) => Number(value))).toEqual([-1, ...upTo(next)].slice(-messages.length));
      for (const { key } of messages.slice(-Math.min(added, 20))) {
        const leftMs = (await store.ttl(key))!;
        expect((ms === undefined ? lifetimes : [ms]).map((each) => Math.abs(each - leftMs) < 60_000)).toContain(true);
      }
    }
  });

  it('share the permits and the writes of a limiter', async () => {
    const { world, random, users, writes } = sceneOf(seed, [{ burst: 60 }, { burst: 50 }], (kv, options) =>
      createRateLimiter(kv, { name: 'api', rate: 60, perMs: dayMs, ...options }),
    );
    const granted = async (count: number): Promise<number> => {
      const takes = Promise.all(upTo(count).map(() => random.pick(users).handle().take('ann')));
      await world.pass(500);
      return (await takes).filter(({ ok }) => ok).length;
    };
    expect(await granted(40)).toBe(40);
    expect(writes()).toBeLessThan(10);
    const rest = await granted(40);
    expect(rest).toBeGreaterThanOrEqual(users.some(({ options }) => options?.burst === 50) ? 10 : 20);
    expect(rest).toBeLessThanOrEqual(20);
    // Sharing must not give a handle the options of another.
    for (const [at, { handle, options }] of users.entries()) {
      const take = handle().take(`only for ${at}`);
      await world.pass(500);
      expect(await take).toMatchObject({ ok: true, remaining: (options?.burst ?? 60) - 1 });
    }
  });

  it('give every waiter of a limiter its turn, within the limit', async () => {
    const { world, random, users, processes } = sceneOf(
      seed,
      [{ timeoutMs: 2_000 }, { timeoutMs: 900 }],
      (kv, options) => createRateLimiter(kv, { name: 'api', rate: 10, ...options }),
    );
    const { clock } = processes[0]!;
    const grants: { atMs: number; cost: number }[] = [];
    const stop = new AbortController();
    const turns = users.map(() => 0);
    const loops = users.map(async ({ handle }, at) => {
      const cost = at === 0 ? 1 : 4 + random.nextInt(7);
      for (;;) {
        await handle().wait('tokens', cost, { signal: stop.signal });
        grants.push({ atMs: clock.ms, cost });
        turns[at]!++;
      }
    });
    await world.pass(15_000);
    stop.abort();
    for (const loop of await Promise.allSettled(loops)) expect(loop).toMatchObject({ reason: { code: 'ERR_ABORTED' } });
    expect(Math.min(...turns)).toBeGreaterThanOrEqual(3);
    for (const [from, first] of grants.entries()) {
      let permits = 0;
      for (const { atMs, cost } of grants.slice(from)) {
        permits += cost;
        // A result can be two steps of the clock late.
        expect(permits).toBeLessThanOrEqual(10 + (atMs - first.atMs + 100) / 100);
      }
    }
    expect(grants.reduce((sum, { cost }) => sum + cost, 0)).toBeGreaterThan(120);
  });

  it('follow the invalidations of a cache, each with its own load', async () => {
    let version = 0;
    const { world, random, users } = sceneOf(seed, ['usual', 'other'], (kv, label) =>
      createCache(kv, { name: 'plans', load: () => `${label} ${version}` }),
    );
    for (; version < 3; version++) {
      await random.pick(users).handle().invalidate('ann');
      await world.settle();
      for (const { handle, options } of users) expect(await handle().get('ann')).toBe(`${options} ${version}`);
    }
  });

  it('find the instances of a service', async () => {
    const { world, users, processes } = sceneOf(seed, [{ zone: 'a' }, { panicThreshold: 0 }], (kv, options) =>
      createRegistry(kv).service('api', options),
    );
    const registry = createRegistry(processes[0]!.kv);
    for (const id of ['old', 'new']) {
      const registration = await registry.register({ name: 'api', id, address: '127.0.0.1', port: 1 });
      await world.settle();
      for (const { handle } of users) expect(await handle().call((instance) => instance.id)).toBe(id);
      await registration.close();
    }
  });

  it('never repeat an id', async () => {
    const { random, users } = sceneOf(seed, [{ size: 3 }, { size: 7 }], (kv, options) =>
      createIds(kv).block('order', options),
    );
    const ids = await Promise.all(upTo(40).map(() => random.pick(users).handle().take()));
    expect(new Set(ids).size).toBe(40);
  });
});

it('keeps the topics and limiters of different namespaces apart', async () => {
  const world = new World({ timesRecipes: true });
  const { kv } = world.process('a');
  const views = [kv.namespace('a/'), kv.namespace('b/')];
  for (const [at, view] of views.entries()) {
    for (const n of upTo(5))
      await createTopics(view)
        .topic('t', { retention: { count: at + 1 } })
        .publish(n);
    expect(await createRateLimiter(view, { name: 'api', rate: 1 }).take('ann')).toMatchObject({ ok: true });
  }
  await world.pass(5_000, 1_000);
  for (const [at, view] of views.entries())
    expect((await view.range({ prefix: '~recipes/topic/t/messages/' })).entries.length).toBe(at + 1);
});
