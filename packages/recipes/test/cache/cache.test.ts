import { createKv, type KvEngine } from '@coterie/kv';
import { describe, expect, it } from 'vitest';
import { createCache, type CacheOptions } from '../../src/index.js';
import { failure, threeProcesses, type Process } from '../world.js';

/** Three processes with caches of one source. `gate` holds back loads after they have read the source. */
function scene(shared: Partial<CacheOptions<unknown>> = {}) {
  const processes = threeProcesses();
  const source = new Map<string, unknown>([['k', 'old']]);
  const state = { loads: 0, gate: undefined as Promise<void> | undefined };
  const load = async (key: string) => {
    state.loads++;
    const value = source.get(key);
    await state.gate;
    return value;
  };
  const cacheIn = ({ kv, clock }: Pick<Process, 'kv' | 'clock'>, own: Partial<CacheOptions<unknown>> = {}) =>
    createCache(kv, { name: 'users', load, clock, ...shared, ...own });
  const hold = () => {
    let open!: () => void;
    state.gate = new Promise((resolve) => (open = resolve));
    return open;
  };
  return { ...processes, source, state, cacheIn, hold };
}

/** A level 2 that loses every delete, so only the cache's own checks keep old entries out. */
function forgetfulStore() {
  const map = new Map<string, string>();
  return { map, get: (key: string) => map.get(key), set: map.set.bind(map), delete: () => undefined };
}

describe('invalidation', () => {
  it.each([
    ['set invalidate', 'old'],
    ['set set clear', 'old'],
    ['invalidate set', 1],
    ['set invalidate set', 2],
    ['set other', 0],
  ])('keeps the order of calls that start together: %s', async (names, expected) => {
    for (const options of [{}, { l2: forgetfulStore() }]) {
      const { world, a, b, cacheIn } = scene(options);
      const cache = cacheIn(a);
      const calls: Record<string, (n: number) => unknown> = {
        set: (n) => cache.set('k', n),
        invalidate: () => cache.invalidate('k'),
        other: () => cache.invalidate('other'),
        clear: () => cache.clear(),
      };
      await Promise.all(names.split(' ').map((name, n) => calls[name]!(n)));
      await world.settle();
      expect(await cache.get('k')).toBe(expected);
      expect(await cacheIn(b).get('k')).toBeOneOf([expected, 'old']);
    }
  });

  it('reaches every process, and the caller before it resolves', async () => {
    const { world, a, b, source, state, cacheIn } = scene();
    const [here, there] = [cacheIn(a), cacheIn(b)];
    for (const cache of [here, there, here, there]) expect(await cache.get('k')).toBe('old');
    expect(state.loads).toBe(2);
    source.set('k', 'new');
    await here.invalidate('k');
    expect(await here.get('k')).toBe('new');
    await world.settle();
    expect([await there.get('k'), await here.get('k'), state.loads]).toEqual(['new', 'new', 4]);
  });

  it('clears one cache in every process and leaves the others alone', async () => {
    const { world, a, b, source, cacheIn } = scene({ l2: forgetfulStore() });
    const [users, other] = [cacheIn(b), cacheIn(b, { name: 'users/2' })];
    await Promise.all([users.get('k'), other.get('k')]);
    source.set('k', 'new');
    await cacheIn(a).clear();
    await world.settle();
    expect([await users.get('k'), await other.get('k')]).toEqual(['new', 'old']);
  });

  it('discards a load that began before it, at both levels', async () => {
    const l2 = forgetfulStore();
    const { world, a, b, c, source, cacheIn, hold } = scene({ l2 });
    const cache = cacheIn(a);
    await cache.ready();
    const open = hold();
    const early = cache.get('k');
    await world.settle();
    source.set('k', 'new');
    await cacheIn(b).invalidate('k');
    await world.settle();
    const late = cache.get('k');
    open();
    expect([await early, await late, await cacheIn(c).get('k')]).toEqual(['new', 'new', 'new']);
  });

  describe.each(['invalidate', 'set', 'clear'] as const)('by %s', (method) => {
    it.each([
      ['this process', 'a', true],
      ['another process', 'b', true],
      ['a process whose commit is still in flight', 'b', false],
    ] as const)('in %s frees later calls from an older load', async (_who, writer, awaited) => {
      const processes = scene({ loadTimeoutMs: 200 });
      const { world, a, source, state, cacheIn, hold } = processes;
      const cache = cacheIn(a);
      const other = writer === 'a' ? cache : cacheIn(processes[writer]);
      await Promise.all([cache.ready(), other.ready()]);
      hold();
      const early = failure(cache.get('k'));
      await world.settle();
      state.gate = undefined;
      source.set('k', 'new');
      const changed =
        method === 'clear' ? other.clear() : method === 'set' ? other.set('k', 'new') : other[method]('k');
      if (awaited) await changed;
      const late: unknown[] = [];
      for (let i = 0; i < 3; i++) void cache.get('k').then(late.push.bind(late), late.push.bind(late));
      await world.settle();
      expect(late).toEqual(['new', 'new', 'new']);
      await world.pass(200);
      expect([(await early).code, await cache.get('k')]).toEqual(['ERR_TIMEOUT', 'new']);
      expect(state.loads).toBe(method === 'set' && writer === 'a' ? 1 : 2);
    });
  });

  it.each([
    ['ends', 'new', 4],
    ['times out', 'new', 4],
    ['is left behind by close', 'ERR_CLOSED', 3],
  ] as const)('queues a fourth load of a key until one of three %s', async (how, expected, loads) => {
    const { world, a, source, state, cacheIn, hold } = scene({ loadTimeoutMs: 200 });
    const cache = cacheIn(a);
    await cache.ready();
    const open = hold();
    const results: unknown[] = [];
    for (let i = 0; i < 10; i++) {
      void cache.get('k').then(
        (value) => (results[i] = value),
        (error: unknown) => (results[i] = (error as { code: string }).code),
      );
      await world.settle();
      await cache.invalidate('k');
    }
    expect([state.loads, results]).toEqual([3, []]);
    expect((await Promise.all([failure(cache.get('k', { timeoutMs: 10 })), world.pass(100)]))[0].code).toBe(
      'ERR_TIMEOUT',
    );
    state.gate = undefined;
    source.set('k', 'new');
    if (how === 'ends') open();
    else await (how === 'times out' ? world.pass(200) : cache.close());
    await world.settle();
    expect([results.slice(3), state.loads]).toEqual([Array.from({ length: 7 }, () => expected), loads]);
  });

  it('rejects an old entry that a lagging process wrote to level 2 afterwards', async () => {
    const l2 = forgetfulStore();
    const { world, a, b, c, source, cacheIn, hold } = scene({ l2 });
    const lagging = cacheIn(a);
    await lagging.ready();
    const open = hold();
    const early = lagging.get('k');
    await world.settle();
    a.cut = true;
    source.set('k', 'new');
    // It has no level 2 and a shorter TTL, and must still protect the entries of the others.
    await cacheIn(b, { l2: undefined, ttlMs: 1 }).invalidate('k');
    open();
    expect([await early, l2.map.size]).toEqual(['old', 1]);
    a.cut = false;
    await world.pass(5_000);
    expect(await cacheIn(c).get('k')).toBe('new');
  });

  it('answers a get of a key that is invalidated during every load', async () => {
    const { a, cacheIn } = scene();
    let loads = 0;
    const cache = cacheIn(a, { load: (key): Promise<number> => cache.invalidate(key).then(() => ++loads) });
    expect([await cache.get('k'), cache.size]).toEqual([4, 0]);
  });

  it('makes a value from set visible without a load', async () => {
    const { world, a, b, state, cacheIn } = scene({ l2: forgetfulStore() });
    const [here, there] = [cacheIn(a), cacheIn(b)];
    await there.get('k');
    await here.set('k', 'set');
    await world.settle();
    expect([await here.get('k'), await there.get('k'), state.loads]).toEqual(['set', 'set', 1]);
  });

  it('keeps its log key for as long as it runs, without evicting anything', async () => {
    const { world, a, b, state, cacheIn } = scene({ ttlMs: 600_000 });
    const caches = [cacheIn(a), cacheIn(b)];
    for (const cache of caches) await cache.get('k');
    for (let seconds = 0; seconds < 65; seconds++) {
      await world.pass(1_000);
      expect(await world.keys()).toHaveLength(1);
    }
    for (const cache of caches) await cache.get('k');
    expect(state.loads).toBe(2);
    expect(a.writes).toBeLessThan(10);
  });

  it('keeps its log key while every write of its process waits for seconds', async () => {
    const { world, a, cacheIn } = scene({ ttlMs: 600_000 });
    let delayMs = 0;
    const { engine } = world;
    const slow = createKv({
      get: engine.get.bind(engine),
      range: engine.range.bind(engine),
      watch: engine.watch.bind(engine),
      write: async (request, control) => {
        let timer: unknown;
        if (delayMs > 0) await new Promise<void>((resolve) => (timer = a.clock.setInterval(resolve, delayMs)));
        a.clock.clearInterval(timer);
        if (delayMs > (control.timeoutMs ?? Infinity)) throw new Error('timed out');
        return engine.write(request, control);
      },
    } as KvEngine);
    await cacheIn({ clock: a.clock, kv: slow }).get('k');
    delayMs = 3_000;
    for (let seconds = 0; seconds < 65; seconds++) {
      await world.pass(1_000);
      expect(await world.keys()).toHaveLength(1);
    }
  });

  it('leaves no keys or timers, and an entry does not outlive its tombstone', async () => {
    const { world, a, b, source, cacheIn } = scene({ l2: forgetfulStore(), ttlMs: 1_000 });
    const cache = cacheIn(a);
    await cache.get('k');
    source.set('k', 'new');
    await cache.invalidate('k');
    await a.close();
    expect((await failure(cache.get('k'))).code).toBe('ERR_CLOSED');
    await world.pass(31_000);
    expect([await world.keys(), a.clock.timers.size, a.openWatches]).toEqual([[], 0, 0]);
    b.clock.wallMs -= 31_000;
    expect(await cacheIn(b).get('k')).toBe('new');
  });
});

describe('a process that loses contact', () => {
  it('stops serving after maxStaleMs, and catches up without losing other entries', async () => {
    const { world, a, b, source, state, cacheIn } = scene({ maxStaleMs: 1_000 });
    const cache = cacheIn(a);
    source.set('kept', 1);
    await Promise.all([cache.get('k'), cache.get('kept')]);
    a.cut = true;
    source.set('k', 'new');
    await cacheIn(b).invalidate('k');
    await world.pass(500);
    expect([await cache.get('k'), cache.staleMs]).toEqual(['old', 500]);
    await world.pass(500);
    expect(await cache.get('k')).toBe('new');
    a.cut = false;
    await world.pass(500);
    state.loads = 0;
    expect([await cache.get('k'), await cache.get('kept'), state.loads]).toEqual(['new', 1, 1]);
  });

  it('drops everything when its watch has a gap', async () => {
    const { world, a, b, source, cacheIn } = scene();
    const cache = cacheIn(a);
    await cache.get('k');
    a.watchesBreak = 1;
    source.set('k', 'new');
    const other = cacheIn(b);
    await other.invalidate('k');
    await world.pass(200);
    expect([cache.size, await cache.get('k'), cache.size]).toEqual([0, 'new', 1]);
  });

  it('keeps its entries while it is idle and history is compacted', async () => {
    const { world, a, state, cacheIn } = scene();
    const cache = cacheIn(a);
    await cache.get('k');
    const kv = createKv(world.engine);
    await kv.compact((await kv.put('other', '')).revision);
    await world.pass(30_000);
    expect([await cache.get('k'), state.loads]).toEqual(['old', 1]);
  });
});

describe('loading', () => {
  it.each([
    ['a value', () => 1, 'fulfilled'],
    ['nothing', () => undefined, 'fulfilled'],
    ['an error', () => Promise.reject(new Error('down')), 'rejected'],
  ])('shares one load that gives %s', async (_what, result, status) => {
    const { a, cacheIn } = scene();
    let loads = 0;
    const cache = cacheIn(a, { load: () => (loads++, result()) });
    const results = await Promise.allSettled(Array.from({ length: 50 }, () => cache.get('k')));
    expect([new Set(results.map((each) => each.status)), loads]).toEqual([new Set([status]), 1]);
  });

  it('gives up a load that hangs, and loads again', async () => {
    const { world, a, state, cacheIn, hold } = scene({ loadTimeoutMs: 200 });
    const cache = cacheIn(a);
    await cache.ready();
    hold();
    const hung = failure(cache.get('k'));
    await world.pass(300);
    state.gate = undefined;
    expect([(await hung).code, await cache.get('k')]).toEqual(['ERR_TIMEOUT', 'old']);
  });

  it('serves an expired value while reloading it, but never an invalidated one', async () => {
    const { world, a, source, cacheIn } = scene({ ttlMs: 100, staleWhileRevalidateMs: 10_000 });
    const cache = cacheIn(a);
    await cache.get('k');
    source.set('k', 'second');
    await world.pass(200);
    expect(await cache.get('k')).toBe('old');
    await world.settle();
    expect(await cache.get('k')).toBe('second');
    source.set('k', 'third');
    await world.pass(200);
    await cache.invalidate('k');
    expect(await cache.get('k')).toBe('third');
  });

  it('backs off while reloads fail', async () => {
    const { world, a, cacheIn } = scene({ ttlMs: 100, staleWhileRevalidateMs: 60_000 });
    let loads = 0;
    const load = () => (++loads === 1 || loads > 4 ? Promise.resolve(loads) : Promise.reject(new Error('down')));
    const cache = cacheIn(a, { load });
    // The reloads fail after 0.2, 1.2 and 3.2 s.
    for (let step = 0; step < 30; step++) {
      expect(await cache.get('k')).toBe(1);
      await world.settle();
      await world.pass(200);
    }
    expect(loads).toBe(4);
    await world.pass(2_000);
    await cache.get('k');
    await world.settle();
    expect(await cache.get('k')).toBe(5);
  });

  it('stops serving a stale value from level 2 once a reload finds that it is gone', async () => {
    const { world, a, source, cacheIn } = scene({ l2: new Map(), ttlMs: 100, staleWhileRevalidateMs: 10_000 });
    const cache = cacheIn(a);
    await cache.get('k');
    source.delete('k');
    await world.pass(200);
    expect(await cache.get('k')).toBe('old');
    await world.settle();
    expect(await cache.get('k')).toBeUndefined();
  });

  it('keeps an entry from level 2 for the shorter of l1.ttlMs and its remaining time', async () => {
    const l2 = forgetfulStore();
    const { world, a, b, c, source, cacheIn } = scene({ l2, ttlMs: 1_000 });
    await cacheIn(a).get('k');
    await world.pass(600);
    const [long, short] = [cacheIn(b), cacheIn(c, { l1: { ttlMs: 100 } })];
    source.set('k', 'new');
    expect([await long.get('k'), await short.get('k')]).toEqual(['old', 'old']);
    l2.map.clear();
    await world.pass(100);
    expect([await long.get('k'), await short.get('k')]).toEqual(['old', 'new']);
    await world.pass(300);
    expect(await long.get('k')).toBe('new');
  });

  it('returns equal, frozen values from the load and from both levels', async () => {
    const { a, b, source, cacheIn } = scene({ l2: forgetfulStore() });
    source.set('k', { tags: ['x'], at: new Date(0) });
    const cache = cacheIn(a);
    for (const value of [await cache.get('k'), await cache.get('k'), await cacheIn(b).get('k')]) {
      expect(value).toEqual({ tags: ['x'], at: '1970-01-01T00:00:00.000Z' });
      expect(() => (value as { tags: string[] }).tags.push('y')).toThrow(TypeError);
    }
    expect(Object.isFrozen(source.get('k'))).toBe(false);
  });

  it('works without a level 2 that fails or holds foreign data, and honours l1.max', async () => {
    const { a, cacheIn } = scene();
    const fail = () => Promise.reject(new Error('down'));
    for (const get of [fail, () => '{"text":1}', () => 'null', () => 7]) {
      const cache = cacheIn(a, { l2: { get, set: fail, delete: fail }, l1: { max: 2 }, load: (key) => key });
      for (const key of ['x', 'y', 'z']) expect(await cache.get(key)).toBe(key);
      expect(cache.size).toBe(2);
      await cache.invalidate('x');
    }
  });

  it('allocates memory for its entries, not for l1.max', async () => {
    const { a, cacheIn } = scene();
    const before = process.memoryUsage().arrayBuffers;
    const cache = cacheIn(a, { l1: { max: 10_000_000 } });
    expect([await cache.get('k'), cache.size]).toEqual(['old', 1]);
    expect(process.memoryUsage().arrayBuffers - before).toBeLessThan(20 * 2 ** 20);
  });

  it('keeps keys of any shape apart', async () => {
    const { a, b, state, cacheIn } = scene({ l2: forgetfulStore() });
    const keys = ['__proto__', 'a/b', '#', '\0', '\ud800', '\ud801', 'x'.repeat(50_000), `${'x'.repeat(50_000)}y`];
    const [writer, reader] = [cacheIn(a), cacheIn(b)];
    for (const [i, key] of keys.entries()) await writer.set(key, i);
    expect([await Promise.all(keys.map((key) => reader.get(key))), state.loads]).toEqual([[...keys.keys()], 0]);
  });
});

it('refuses bad input and writes nothing', async () => {
  const { a, cacheIn } = scene();
  const options = [{ name: '' }, { ttlMs: 0 }, { ttlMs: NaN }, { ttl: 5 }, { l1: 5 }, { l1: { max: 0 } }, { l2: {} }];
  for (const bad of [...options, { load: 1 }])
    expect(() => cacheIn(a, bad as never)).toThrow(expect.objectContaining({ code: 'ERR_INVALID_ARGUMENT' }));
  const cache = cacheIn(a, { load: () => new Map() });
  const calls = [cache.get(''), cache.get('k'), cache.invalidate(1 as never), cache.set('k', undefined)];
  for (const error of await Promise.all([...calls, cache.set('k', 1n)].map(failure)))
    expect(error.code).toBe('ERR_INVALID_ARGUMENT');
  // The valid `get` has started the cache, which keeps its log key. No key is invalidated.
  const { entries } = await a.kv.range({ prefix: '~recipes/' });
  expect(entries).toMatchObject([{ key: '~recipes/cache/users/log', value: '#', version: 1 }]);
});
