// What waits for what, on an engine whose answers the test releases. `coterie/test/call-order` checks the results.
import { setImmediate as turn } from 'node:timers/promises';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { CoterieError } from '@coterie/errors';
import { afterEach, describe, expect, test, vi } from 'vitest';
import { createKv, type CreateKvOptions } from '../../src/api/create-kv.js';
import type { AnyKv } from '../../src/api/kv.js';
import { KvLifecycle } from '../../src/api/runtime/lifecycle.js';
import { expireSymbol, type Updatable } from '../../src/api/update/update-key.js';
import { ModelEngine } from '../../src/testing/model-engine.js';

const comparisons = vi.hoisted(() => ({ count: 0 }));
vi.mock(import('../../src/command/key-range.js'), async (original) => {
  const actual = await original();
  const inRange: typeof actual.inRange = (key, range) => (comparisons.count++, actual.inRange(key, range));
  const rangesOverlap: typeof actual.rangesOverlap = (a, b) => (comparisons.count++, actual.rangesOverlap(a, b));
  return { ...actual, inRange, rangesOverlap };
});

const heap = vi.hoisted(() => ({ limitBytes: 2 ** 32 }));
vi.mock(import('@coterie/system'), async (original) => ({
  ...(await original()),
  heapLimitBytes: () => heap.limitBytes,
}));

setFlagsFromString('--expose-gc');
const gc = runInNewContext('gc') as () => void;

afterEach(() => void (heap.limitBytes = 2 ** 32));
afterEach(() => void vi.restoreAllMocks());

/** A handle with an update of `hot` whose read is not answered until `release`. */
function behindUpdate(options: CreateKvOptions = {}) {
  const engine = new ModelEngine();
  const kv = createKv(engine, options);
  const get = engine.get.bind(engine);
  let release!: () => void;
  const released = new Promise<void>((resolve) => (release = resolve));
  vi.spyOn(engine, 'get').mockImplementationOnce((...args) => released.then(() => get(...args)));
  return { engine, kv, release, updated: kv.update('hot', () => 'updated') };
}

async function isPending(call: Promise<unknown>): Promise<boolean> {
  const pending = Symbol();
  return (await Promise.race([call, turn().then(() => turn(pending))])) === pending;
}

describe('behind an update', () => {
  test('the calls of other callers on other keys, and their reads of its key, do not wait', async () => {
    const { kv, release } = behindUpdate();
    const lease = await kv.lease({ ttlMs: 60_000, keepAlive: false });
    const held = kv.put('hot', 'last', { lease });
    await turn();
    await Promise.all([kv.put('cold', 'x', { lease }), kv.update('warm', () => 'x'), kv.delete({ prefix: 'c' })]);
    await Promise.all([kv.get('hot'), kv.range({ prefix: 'h' }), kv.ttl('hot'), lease.renew()]);
    expect(await isPending(held)).toBe(true);
    release();
    await held;
  });

  test.each([0, 1, 5])(
    'a read does not wait for a caller that the same commit has resumed, %i awaits on',
    async (n) => {
      const { kv, release } = behindUpdate();
      await turn();
      const resumed = async (): Promise<void> => {
        await kv.put('log', 'x');
        for (let left = n; left > 0; left--) await Promise.resolve();
      };
      const held = resumed().then(() => kv.put('hot', 'last'));
      expect(await isPending(resumed().then(() => kv.get('hot')))).toBe(false);
      release();
      await held;
    },
  );

  test('a held write keeps its place before the revocation of its lease, and before a close', async () => {
    const lifecycle = new KvLifecycle();
    const { kv, release } = behindUpdate({ lifecycle });
    const lease = await kv.lease({ ttlMs: 60_000, keepAlive: false });
    const held = kv.put('hot', 'last', { lease });
    await turn();
    const later = [lease.revoke(), lifecycle.runHandlers((error) => expect.unreachable(String(error)))];
    expect(await Promise.all(later.map(isPending))).toEqual([true, true]);
    release();
    await Promise.all([held, ...later]);
    expect(await kv.get('hot')).toBeUndefined();
  });

  test('a close waits for it and for an expire, until its time is up', async () => {
    const lifecycle = new KvLifecycle();
    const { kv, release } = behindUpdate({ lifecycle });
    const close = (signal?: AbortSignal) => lifecycle.runHandlers((error) => expect.unreachable(String(error)), signal);
    const expired = kv.expire('hot', { ttlMs: 60_000 });
    await close(AbortSignal.timeout(1));
    const closed = close().then(() => lifecycle.close());
    expect(await isPending(closed)).toBe(true);
    release();
    expect(await Promise.all([expired, closed])).toEqual([true, undefined]);
  });

  test('a close whose time it uses up still revokes the leases, without waiting for the answer', async () => {
    const lifecycle = new KvLifecycle();
    const { engine, kv } = behindUpdate({ lifecycle });
    await kv.lease({ ttlMs: 60_000 });
    const write = vi.spyOn(engine, 'write').mockReturnValue(new Promise(() => {}));
    await lifecycle.runHandlers((error) => expect.unreachable(String(error)), AbortSignal.timeout(1));
    expect(write.mock.calls.map(([{ kind }]) => kind)).toEqual(['revokeLease']);
    lifecycle.close();
  });

  test.each(['the update', 'a hook'])('held writes are sent in order if %s uses up the time of a close', async (by) => {
    const lifecycle = new KvLifecycle();
    const { engine, kv, release, updated } = behindUpdate({ lifecycle });
    if (by === 'a hook') kv.onClose(() => new Promise(() => {}));
    const slow = [updated, kv.update('hot', () => 'second'), kv.expire('hot', { ttlMs: 60_000 })];
    const writes = [kv.delete('hot'), kv.put('state', '1')];
    const failed = Promise.allSettled([...slow, kv.update('hot', () => 'last')]);
    writes.push(kv.put('state', '2'));
    const write = vi.spyOn(engine, 'write');
    await lifecycle.runHandlers((error) => expect.unreachable(String(error)), AbortSignal.timeout(1));
    lifecycle.close();
    // The engine closes next, and finishes only what it has received.
    expect(write.mock.calls.map(([{ kind }]) => kind)).toEqual(['delete', 'put', 'put']);
    release();
    await Promise.all(writes);
    expect(await failed).toMatchObject(Array(4).fill({ reason: { code: 'ERR_CLOSED', outcome: 'not-applied' } }));
    expect((await createKv(engine).range({ all: true })).entries).toMatchObject([{ key: 'state', value: '2' }]);
  });

  test('a close still waits for it after a held revocation has started', async () => {
    const lifecycle = new KvLifecycle();
    const { kv, release, updated } = behindUpdate({ lifecycle });
    const lease = await kv.lease({ ttlMs: 60_000 });
    const others = Promise.all([kv.update('other', () => '1'), kv.put('other', '2', { lease }), lease.revoke()]);
    const ended = vi.fn();
    const closing = lifecycle.runHandlers((error) => expect.unreachable(String(error))).then(ended);
    await others;
    await new Promise((resolve) => setTimeout(resolve, 20));
    expect(ended).not.toHaveBeenCalled();
    release();
    await Promise.all([closing, updated]);
    lifecycle.close();
  });

  test('a close whose time it uses up sends held writes before it revokes their lease', async () => {
    const lifecycle = new KvLifecycle();
    const { engine, kv } = behindUpdate({ lifecycle });
    const held = kv.put('hot', 'x', { lease: await kv.lease({ ttlMs: 60_000 }) });
    const write = vi.spyOn(engine, 'write');
    await lifecycle.runHandlers((error) => expect.unreachable(String(error)), AbortSignal.timeout(1));
    lifecycle.close();
    expect(write.mock.calls.map(([{ kind }]) => kind)).toEqual(['put', 'revokeLease']);
    await held;
  });

  test.each([
    ['waitingWrites', { waitingWrites: 3 }],
    ['waitingBytes', { waitingBytes: 250_000 }],
  ])('calls are refused beyond %s, until others are given up', async (limit, limits) => {
    const { kv, release } = behindUpdate({ limits });
    const stop = new AbortController();
    const put = (signal?: AbortSignal) => kv.put('hot', 'x'.repeat(100_000), { signal });
    const waiting = Promise.allSettled([put(stop.signal), put(stop.signal), put(stop.signal)]);
    const refusal = { code: 'ERR_OVERLOADED', outcome: 'not-applied', message: expect.stringContaining(limit) };
    for (const call of [put, () => kv.update('hot', String), () => kv.expire('hot', { ttlMs: 1_000 })])
      await expect(call()).rejects.toMatchObject(refusal);
    stop.abort();
    expect(await waiting).toMatchObject(Array(3).fill({ reason: { code: 'ERR_ABORTED', outcome: 'not-applied' } }));
    const last = [put(), put(), put()];
    release();
    await Promise.all(last);
  });

  test('held writes fail with one probe if reads are answered and writes are not', async () => {
    const timers = new Set<() => void>();
    const setInterval = (fn: () => void) => (timers.add(fn), fn);
    const clock = { now: () => 0, setInterval, clearInterval: (fn: () => void) => void timers.delete(fn) };
    const { engine, kv, release, updated } = behindUpdate({ clock });
    const held = Promise.allSettled([kv.put('hot', '1'), kv.delete('hot')]);
    const stalled = new CoterieError('ERR_TIMEOUT', { message: 'no commit', outcome: 'unknown' });
    const write = vi.spyOn(engine, 'write').mockRejectedValueOnce(stalled);
    for (const fire of timers) fire();
    expect(await held).toMatchObject(Array(2).fill({ reason: { code: 'ERR_TIMEOUT', outcome: 'not-applied' } }));
    expect([write.mock.calls.length, timers.size]).toEqual([1, 0]);
    release();
    await updated;
  });
});

describe('expires of one key with different TTLs', () => {
  const hourMs = 3_600_000;
  async function setUp() {
    const engine = new ModelEngine();
    const kv = createKv(engine);
    await kv.put('k', 'v');
    const expire = (hours: number, signal?: AbortSignal) => kv.expire('k', { ttlMs: hours * hourMs, signal });
    const hoursLeft = async (): Promise<number> => Math.round((await kv.ttl('k'))! / hourMs);
    return { engine, kv, expire, hoursLeft };
  }

  test('share a write with the last TTL', async () => {
    const { engine, expire, hoursLeft } = await setUp();
    const write = vi.spyOn(engine, 'write');
    expect(await Promise.all(Array.from({ length: 100 }, (_, n) => expire(101 - n)))).not.toContain(false);
    expect([write.mock.calls.length, await hoursLeft()]).toEqual([2, 2]);
  });

  test('keep the last TTL of those that succeed', async () => {
    const { engine, expire, hoursLeft } = await setUp();
    const write = engine.write.bind(engine);
    vi.spyOn(engine, 'write').mockImplementationOnce(write).mockRejectedValueOnce(new Error('refused'));
    const stop = new AbortController();
    const calls = Promise.allSettled([expire(1), expire(2), expire(3), expire(4), expire(5, stop.signal)]);
    stop.abort();
    const aborted = { reason: { code: 'ERR_ABORTED', outcome: 'not-applied' } };
    expect(await calls).toMatchObject([...Array(3).fill({ value: true }), { status: 'rejected' }, aborted]);
    expect(await hoursLeft()).toBe(3);
  });

  test('share no write across a fence', async () => {
    const { kv, expire } = await setUp();
    const lost = (): AnyKv => expect.unreachable();
    const fenced = () => (kv as Updatable)[expireSymbol]!('k', { ttlMs: 2 * hourMs }, lost, {});
    const calls = await Promise.allSettled([expire(1), fenced(), expire(3)]);
    expect(calls.map(({ status }) => status)).toEqual(['fulfilled', 'rejected', 'fulfilled']);
  });
});

describe('a burst of puts', () => {
  test.each([
    ['sent', 1_200],
    ['held', 2_048],
  ])('that are %s takes at most %i bytes of the heap for each', (state, bytesMax) => {
    const engine = new ModelEngine();
    const answers: unknown[] = [];
    // Not a spy, which would keep its arguments.
    engine.write = () => new Promise((resolve) => answers.push(resolve));
    const clock = { now: () => 0, setInterval: () => 0, clearInterval: () => {} };
    const kv = createKv(engine, { clock });
    const usedBytes = (): number => (gc(), process.memoryUsage().heapUsed);
    if (state === 'held') void kv.update('k0', () => 'x');
    const before = usedBytes();
    const puts = Array.from({ length: 20_000 }, (_, n) => kv.put(`k${n}`, 'v'));
    expect((usedBytes() - before) / puts.length).toBeLessThan(bytesMax);
  });

  test('that are held is refused beyond a share of the heap, until they are sent', async () => {
    heap.limitBytes = 2 ** 20;
    const { kv, release } = behindUpdate();
    const burst = (size: number) => Promise.allSettled(Array.from({ length: size }, () => kv.put('hot', 'v')));
    const settled = burst(1_000);
    release();
    const results = await settled;
    expect(results[150]).toMatchObject({ status: 'fulfilled' });
    expect(results[300]).toMatchObject({ reason: { code: 'ERR_OVERLOADED', outcome: 'not-applied' } });
    const [, later] = await Promise.all([kv.update('hot', String), burst(150)]);
    expect(later.at(-1)).toMatchObject({ status: 'fulfilled' });
  });

  test.each([0, 1_010, 1_099])('keeps an update behind its put number %i', async (slow) => {
    const engine = new ModelEngine();
    const kv = createKv(engine);
    const write = engine.write.bind(engine);
    let release!: () => void;
    const released = new Promise<void>((resolve) => (release = resolve));
    engine.write = (request, control) =>
      request.kind === 'put' && request.key === `k${slow}`
        ? released.then(() => write(request, control))
        : write(request, control);
    const puts = Array.from({ length: 1_100 }, (_, n) => kv.put(`k${n}`, 'v'));
    await puts[slow === 0 ? 1 : 1_098];
    const updated = kv.update(`k${slow}`, () => undefined);
    expect(await isPending(updated)).toBe(true);
    release();
    expect((await updated).value).toBe('v');
    await Promise.all(puts);
  });
});

test('a write that the engine refuses synchronously does not block its key', async () => {
  const engine = new ModelEngine();
  const kv = createKv(engine);
  vi.spyOn(engine, 'write').mockImplementationOnce(() => {
    throw new Error('refused');
  });
  const calls = [kv.put('k', '1'), kv.update('k', () => '2')];
  expect(await Promise.allSettled(calls)).toMatchObject([{ status: 'rejected' }, { value: { value: '2' } }]);
});

test('updates do not share a read across a delete of a range', async () => {
  const kv = createKv(new ModelEngine());
  await kv.put('k', 'old');
  const look = () => kv.update('k', () => undefined);
  const [, before, , after] = await Promise.all([look(), look(), kv.delete({ all: true }), look()]);
  expect([before.value, after.value]).toEqual(['old', undefined]);
});

test('each read of a burst that is too large to search sees its write', async () => {
  const kv = createKv(new ModelEngine());
  const pair = (n: number) => Promise.all([kv.update(`${n}/k`, () => 'x'), kv.range({ prefix: `${n}/` })]);
  const pairs = await Promise.all(Array.from({ length: 600 }, (_, n) => pair(n)));
  expect(pairs.filter(([, { entries }]) => entries.length !== 1)).toEqual([]);
});

describe('a burst of updates and writes with ranges', () => {
  type Kv = ReturnType<typeof behindUpdate>['kv'];
  const count = (kv: Kv, signal?: AbortSignal) => kv.txn({ success: [kv.op.range({ prefix: 'user/' })] }, { signal });

  test.each([
    ['that overlap', count],
    ['that are disjoint', (kv: Kv, signal: AbortSignal, n: number) => kv.delete({ prefix: `cache/${n}/` }, { signal })],
  ])('%s needs comparisons in proportion to its size', async (_, write) => {
    const comparisonsFor = async (size: number): Promise<number> => {
      const kv = createKv(new ModelEngine());
      const stop = new AbortController();
      const calls: Promise<unknown>[] = [];
      comparisons.count = 0;
      for (let n = 0; n < size; n++)
        calls.push(
          kv.update(`user/${n}`, () => undefined, { signal: stop.signal }),
          write(kv, stop.signal, n),
        );
      const counted = comparisons.count;
      stop.abort();
      await Promise.allSettled(calls);
      return counted;
    };
    expect(await comparisonsFor(1_200)).toBeLessThan(3 * (await comparisonsFor(600)));
  });

  test.each([
    ['updates of two keys', (kv: Kv, n: number) => kv.update(n % 2 ? 'hot' : 'account', () => undefined)],
    ['updates of many keys', (kv: Kv, n: number) => kv.update(`${n % 2 ? 'z' : 'a'}/${n}`, () => undefined)],
    ['deletes of ranges', (kv: Kv, n: number) => kv.delete({ prefix: `${n % 2 ? 'z' : 'a'}/${n}/` })],
  ])('holds up no call between its keys, with %s', async (_, call) => {
    const { kv, release } = behindUpdate();
    const calls = [kv.put('hot', 'held'), ...Array.from({ length: 1_200 }, (_, n) => call(kv, n))];
    await turn();
    expect(await isPending(kv.delete({ prefix: 'cache/' }))).toBe(false);
    expect(await isPending(kv.put('cache/a', 'x'))).toBe(false);
    expect(await isPending(kv.update('cache/b', () => 'x'))).toBe(false);
    release();
    await Promise.all(calls);
  });

  test('needs few comparisons for each range of a wide transaction', async () => {
    const { kv, release } = behindUpdate();
    const held = kv.delete({ all: true });
    const deletes = (n: number) =>
      Array.from({ length: 100 }, (_, at) => kv.op.delete(at % 2 ? `c/${n}/${at}` : { prefix: `c/${n}/${at}/` }));
    comparisons.count = 0;
    const calls = Array.from({ length: 40 }, (_, n) => kv.txn({ success: deletes(n) }));
    expect(comparisons.count / (40 * 100)).toBeLessThan(600);
    release();
    await Promise.all([held, ...calls]);
  });

  test.each([1, 20, 200])('keeps its order, with %i updates between writes that may be given up', async (size) => {
    const { kv, release } = behindUpdate();
    const stop = new AbortController();
    const calls: Promise<unknown>[] = [];
    const counts: ReturnType<typeof count>[] = [];
    for (let round = 0; round < 3; round++) {
      calls.push(kv.delete({ all: true }, { signal: stop.signal }).catch(() => {}));
      for (let n = 0; n < size; n++) calls.push(kv.update(`user/${round}/${n}`, () => 'x'));
      // In runs of their own, so that only their keys order them.
      await Promise.resolve();
      counts.push(count(kv));
      await Promise.resolve();
    }
    stop.abort();
    release();
    const seen = (await Promise.all(counts)).map(({ results }) => results[0]!.entries.length);
    expect(seen).toEqual([size, 2 * size, 3 * size]);
    await Promise.all(calls);
  });
});
