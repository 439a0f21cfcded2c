import { setTimeout as sleep } from 'node:timers/promises';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { createKv, KvLifecycle } from '@coterie/kv';
import { ModelEngine } from '@coterie/kv/testing';
import { expect, it, onTestFinished, vi } from 'vitest';
import { TwoLevelCache } from '../../src/cache/two-level-cache.js';
import { CounterIdBlock } from '../../src/ids/id-block.js';
import { createCache, createIds, createRateLimiter, createRegistry, type Cache } from '../../src/index.js';
import { PickedService } from '../../src/registry/service.js';
import { World } from '../world.js';

setFlagsFromString('--expose-gc');
const gc = runInNewContext('gc') as () => void;

async function collect(): Promise<void> {
  for (let round = 0; round < 2; round++) {
    await sleep(1);
    gc();
  }
  await sleep(5);
}

const instance = (name: string) => ({ name, id: 'a', address: '127.0.0.1', port: 1 });
const fail = (): Promise<never> => Promise.reject(new Error('down'));
const brokenLevelTwo = { get: fail, set: fail, delete: fail };
let scenes = 0;

/** A store on the system clock. Its writes wait while `gate.opened` is pending. */
function scene() {
  const engine = new ModelEngine({ clock: new World().process('clock').clock });
  const gate = { opened: Promise.resolve(), open: (): void => undefined };
  const write = engine.write.bind(engine);
  engine.write = (...args) => gate.opened.then(() => write(...args));
  const lifecycle = new KvLifecycle();
  const closes = [TwoLevelCache, PickedService, CounterIdBlock].map(({ prototype }) => vi.spyOn(prototype, 'close'));
  onTestFinished(async () => {
    await lifecycle.runHandlers(() => undefined);
    lifecycle.close();
    for (const spy of closes) spy.mockRestore();
  });
  const shut = (): void => void (gate.opened = new Promise((resolve) => (gate.open = resolve)));
  // The handles of other tests are collected too.
  const name = `dropped-${scenes++}`;
  const closed = (): number[] =>
    closes.map(({ mock }) => mock.contexts.filter((handle) => (handle as { name: string }).name === name).length);
  return { kv: createKv(engine, { lifecycle }), name, gate, shut, closed };
}

it('closes dropped caches, services and id blocks, and no kept one', async () => {
  const { kv, closed, name } = scene();
  await createRegistry(kv).register(instance(name));
  const create = () => ({
    cache: createCache(kv, { name, load: () => 'pro' }),
    service: createRegistry(kv).service(name),
    ids: createIds(kv).block(name),
  });
  const use = ({ cache, service, ids }: ReturnType<typeof create>) =>
    Promise.all([cache.get('ann'), service.call(({ id }) => id), ids.take()]);
  const kept = create();
  await use(kept);
  for (let request = 0; request < 5; request++) await use(create());
  await expect.poll(() => collect().then(closed), { timeout: 10_000 }).toEqual([5, 5, 5]);
  expect(await use(kept)).toEqual(['pro', 'a', 2]);
});

it.each(['load', 'l2', 'logger'])('closes a dropped cache whose %s refers to it, and no kept one', async (option) => {
  const { kv, closed, name } = scene();
  let calls = 0;
  const create = (): Cache<unknown> => {
    const refer = (): void => void (calls += cache.name === name ? 1 : 0);
    const options = {
      load: { load: refer },
      l2: { l2: { get: refer, set: refer, delete: refer } },
      logger: { logger: { debug() {}, info() {}, warn: refer, error() {} }, l2: brokenLevelTwo },
    }[option];
    // eslint-disable-next-line @typescript-eslint/no-unnecessary-type-arguments -- inference would choose void
    const cache: Cache<unknown> = createCache<unknown>(kv, { name, ...options });
    return cache;
  };
  const kept = create();
  for (let request = 0; request < 5; request++) await create().get('ann');
  await expect.poll(() => collect().then(closed), { timeout: 10_000 }).toEqual([5, 0, 0]);
  await kept.get('ann');
  expect(calls).toBe(6);
});

it('finishes the reload that a dropped cache has begun', async () => {
  const { kv, gate, shut, closed, name } = scene();
  const loaded: string[] = [];
  await (async () => {
    let version = 'v1';
    const load = (): string => (loaded.push(version), version);
    const l2 = { get: () => gate.opened, set() {}, delete() {} };
    const cache = createCache(kv, { name, load, l2, ttlMs: 1, staleWhileRevalidateMs: 60_000 });
    await cache.get('ann');
    await sleep(20);
    version = 'v2';
    shut();
    expect(await cache.get('ann')).toBe('v1');
  })();
  await collect();
  gate.open();
  await expect.poll(() => loaded.at(-1), { timeout: 10_000 }).toBe('v2');
  await expect.poll(() => collect().then(closed), { timeout: 10_000 }).toEqual([1, 0, 0]);
});

it('keeps a dropped handle open until its call has ended', async () => {
  const { kv, gate, shut, closed, name } = scene();
  await createRegistry(kv).register(instance(name));
  shut();
  const load = (): Promise<string> => gate.opened.then(() => 'pro');
  const results: unknown[] = [];
  const record = (result: unknown): void => void results.push(result);
  createCache(kv, { name, load }).get('ann').then(record, record);
  createRegistry(kv)
    .service(name)
    .call(({ id }) => gate.opened.then(() => id))
    .then(record, record);
  createIds(kv).block(name).take().then(record, record);
  await collect();
  expect([results, closed()]).toEqual([[], [0, 0, 0]]);
  gate.open();
  await expect.poll(() => new Set(results), { timeout: 10_000 }).toEqual(new Set(['pro', 'a', 1]));
  await expect.poll(() => collect().then(closed), { timeout: 10_000 }).toEqual([1, 1, 1]);
});

it('keeps a dropped service open for a loop, an idle iterator and a pending next()', async () => {
  const { kv, closed, name } = scene();
  const watch = () => createRegistry(kv).service(name).watch();
  const seen: unknown[] = [];
  void (async () => {
    for await (const instances of watch()) if (instances.length > 0) return void seen.push('loop');
  })();
  const idle = watch();
  await (async () => {
    const dropped = watch();
    await dropped.next();
    void dropped.next().then(({ done }) => seen.push(done === true ? 'ended' : 'next'));
  })();
  await collect();
  expect([seen, closed()]).toEqual([[], [0, 0, 0]]);
  await createRegistry(kv).register(instance(name));
  await expect.poll(() => new Set(seen), { timeout: 10_000 }).toEqual(new Set(['loop', 'next']));
  await expect.poll(() => collect().then(closed), { timeout: 10_000 }).toEqual([0, 2, 0]);
  expect((await idle.next()).value).toHaveLength(1);
});

it('leaves the handles on a simulated clock open', async () => {
  const { closed, name } = scene();
  const { kv } = new World({ timesRecipes: true }).process('a');
  await createIds(kv).block(name).take();
  await collect();
  expect(closed()).toEqual([0, 0, 0]);
  await kv.get('keeps the store');
});

it('shares a limiter while a take is pending, and frees it afterwards', async () => {
  const { kv, gate, shut, name } = scene();
  const create = () => createRateLimiter(kv, { name, rate: 2, perMs: 3_600_000, timeoutMs: 60_000 });
  shut();
  const taken = create().take('ann');
  const shared = new WeakRef(create().take);
  await collect();
  expect(create().take === shared.deref()).toBe(true);
  gate.open();
  expect(await taken).toMatchObject({ ok: true, remaining: 1 });
  await expect.poll(() => collect().then(() => shared.deref()), { timeout: 10_000 }).toBeUndefined();
  expect(await create().take('ann')).toMatchObject({ ok: true, remaining: 0 });
});
