import { AsyncLocalStorage } from 'node:async_hooks';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { createLocks, type ChannelGap, type ChannelSelection, type Kv } from '../../src/index.js';
import { kinds, Site, type Handle } from './handles.js';

const MiB = 2 ** 20;
const patient = { timeout: 30_000, interval: 5 };
const nothing = () => undefined;
const bytesOf = (kv: Kv) => kv.withEncoding({ value: 'bytes' });

/** Subscribes, and returns the list that messages and gaps are added to. */
async function listen(kv: Kv, what: ChannelSelection) {
  const seen: (string | ChannelGap)[] = [];
  const onGap = (gap: ChannelGap) => seen.push(gap);
  await kv.subscribe(what, ({ channel, value }) => seen.push(`${channel}=${value}`), { onGap });
  return seen;
}

describe.each(kinds)('%s', (kind) => {
  let site: Site;
  let root: Handle;
  let views = 0;
  const logged: Record<string, unknown>[] = [];
  const fresh = () => root.namespace(`${++views}/`);
  beforeAll(async () => {
    site = await Site.of(1);
    const error = (fields: object) => void logged.push({ ...fields });
    root = await site.open(kind, { logger: { debug: nothing, info: nothing, warn: nothing, error } });
  });
  afterAll(() => site[Symbol.asyncDispose]());

  test('a subscription receives only matching channels of its namespace, and each message once', async () => {
    const kv = fresh();
    const inner = kv.namespace('in/');
    const seen = await Promise.all([listen(kv, 'in/a'), listen(inner, { prefix: 'a' }), listen(inner, { all: true })]);
    await Promise.all(['in/', 'out', 'in/a', 'in/ab', 'in/ü'].map((name, at) => kv.publish(name, String(at))));
    await expect.poll(() => seen, patient).toEqual([['in/a=2'], ['a=2', 'ab=3'], ['a=2', 'ab=3', 'ü=4']]);
    await listen(kv, 'in/');
    expect(await inner.subscribers({ all: true })).toEqual([{ channel: 'a', count: 1 }]);
  });

  test('bad arguments are rejected before anything is sent', async () => {
    const kv = fresh() as unknown as Record<string, (...args: unknown[]) => Promise<unknown>>;
    const seen = await listen(kv as never, { all: true });
    const selections = ['', 7, {}, { prefix: '' }, { all: false }, { gte: 'a' }, { prefix: 'a', all: true }];
    for (const [method, ...args] of [
      ...selections.flatMap((what) => [
        ['subscribe', what, nothing],
        ['subscribers', what],
        ['publish', what, ''],
      ]),
      ['publish', 'c', 7],
      ['publish', 'c', '', { timeout: 5 }],
      ['subscribe', 'c'],
      ['subscribe', 'c', nothing, { onGap: true }],
    ] as [string, ...unknown[]][]) {
      const outcome = method === 'publish' && { outcome: 'not-applied' };
      await expect(kv[method]!(...args)).rejects.toMatchObject({ code: 'ERR_INVALID_ARGUMENT', ...outcome });
    }
    await expect(kv['publish']!('n'.repeat(4097), '')).rejects.toMatchObject({ code: 'ERR_TOO_LARGE' });
    await kv['publish']!('last', '');
    await expect.poll(() => seen, patient).toEqual(['last=']);
  });

  test('a value is copied at the call and for each listener, up to 16 MiB', async () => {
    const kv = bytesOf(fresh());
    const seen: number[][] = [];
    for (let n = 0; n < 2; n++)
      await kv.subscribe('c', ({ value }) => seen.push([value.length, value.at(-1)!]) && value.fill(9));
    for (const length of [1, 16 * MiB]) {
      const value = new Uint8Array(length).fill(1);
      const published = kv.publish('c', value);
      value.fill(2);
      await published;
    }
    await expect.poll(() => seen, patient).toEqual([1, 1, 16 * MiB, 16 * MiB].map((length) => [length, 1]));
    await expect(kv.publish('c', new Uint8Array(16 * MiB + 1))).rejects.toMatchObject({ code: 'ERR_TOO_LARGE' });
  });

  test('beyond 64 MiB of unsent messages, new publishes are refused and queued ones are still sent', async () => {
    const kv = bytesOf(fresh());
    const results = await Promise.allSettled(Array.from({ length: 65 }, () => kv.publish('c', new Uint8Array(MiB))));
    const refused = { status: 'rejected', reason: { code: 'ERR_OVERLOADED', outcome: 'not-applied' } };
    expect(results).toMatchObject(results.map((_, at) => (at < 63 ? { status: 'fulfilled' } : refused)));
    await kv.publish('c', new Uint8Array(MiB));
  });

  test('a burst keeps its order, and a loop of awaited calls lets timers run', async () => {
    const kv = fresh();
    const seen = await listen(kv, 'c');
    const values = Array.from({ length: 20_000 }, (_, n) => String(n));
    await Promise.all(values.map((value) => kv.publish('c', value)));
    await expect.poll(() => seen.length, patient).toBe(values.length);
    expect(seen).toEqual(values.map((value) => `c=${value}`));
    for (const call of [() => kv.publish('other', ''), () => kv.subscribers('c')]) {
      const timer = AbortSignal.timeout(5);
      while (!timer.aborted) await call();
    }
  });

  test('listeners run later, outside the context of any call, and their errors are only logged', async () => {
    const kv = fresh();
    const context = new AsyncLocalStorage<string>();
    const stores: unknown[] = [];
    logged.length = 0;
    await context.run('subscriber', async () => {
      await kv.subscribe('c', () => JSON.parse('{'));
      await kv.subscribe('c', () => Promise.reject(new Error('later')));
      await kv.withEncoding({ value: 'json' }).subscribe('c', () => stores.push('decoded'));
      await kv.subscribe('c', () => stores.push(context.getStore()));
    });
    const published = context.run('publisher', () => kv.publish('c', 'not JSON'));
    expect(stores).toEqual([]);
    await published;
    await expect.poll(() => [stores, logged.length], patient).toEqual([[undefined], 3]);
    expect(JSON.stringify(logged)).toMatch(/SyntaxError.*ERR_DECODING.*later/);
  });

  test('a listener may close its subscription and add another, which gets only later messages', async () => {
    const kv = fresh();
    const seen: string[] = [];
    const once = () => {
      const stop = new AbortController();
      const listener = ({ value }: { value: string }) => {
        seen.push(value);
        if (seen.length < 10) void once();
        stop.abort();
      };
      return kv.subscribe('c', listener, { signal: stop.signal }).catch(nothing);
    };
    await once();
    await Promise.all(['1', '2', '3'].map((value) => kv.publish('c', value)));
    await expect.poll(() => seen, patient).toEqual(['1', '2', '3']);
  });

  test('an abort signal cancels a pending publish or subscribe, and ends an open subscription', async () => {
    const kv = fresh();
    const seen = await listen(kv, 'c');
    const [early, late] = [new AbortController(), new AbortController()];
    const calls = [
      kv.publish('c', 'no', { signal: early.signal }),
      kv.subscribe('d', nothing, { signal: early.signal }),
    ];
    early.abort('why');
    expect(await Promise.allSettled(calls)).toMatchObject([
      { reason: { code: 'ERR_ABORTED', outcome: 'not-applied', cause: 'why' } },
      { reason: { code: 'ERR_ABORTED', cause: 'why' } },
    ]);
    const aborted = await kv.subscribe('e', nothing, { signal: late.signal });
    const closed = await kv.subscribe('f', nothing);
    late.abort();
    await Promise.all([closed.close(), closed.close()]);
    expect([aborted.signal.reason, closed.signal.reason]).toMatchObject([
      { code: 'ERR_ABORTED' },
      { code: 'ERR_CLOSED' },
    ]);
    expect(await kv.subscribers({ all: true })).toEqual([{ channel: 'c', count: 1 }]);
    expect(seen).toEqual([]);
  });

  test("a lock's view refuses to publish, because a message cannot be fenced", async () => {
    await using lock = await createLocks(fresh()).mutex('m').acquire();
    const seen: string[] = [];
    await lock.kv.namespace('n/').subscribe('c', ({ value }) => seen.push(value));
    for (const view of [lock.kv, lock.kv.namespace('n/')])
      await expect(view.publish('c', 'late')).rejects.toMatchObject({ code: 'ERR_INVALID_ARGUMENT' });
    expect(await lock.kv.subscribers('n/c')).toEqual([{ channel: 'n/c', count: 1 }]);
    expect(seen).toEqual([]);
  });

  test('open subscriptions and the result size of subscribers() are limited', async () => {
    await using own = await Site.of(1);
    const kv = await own.open(kind);
    const all = await Promise.all(Array.from({ length: 65_536 }, (_, n) => kv.subscribe(`c/${n}`, nothing)));
    await expect(kv.subscribe('more', nothing)).rejects.toMatchObject({ code: 'ERR_OVERLOADED' });
    await expect(kv.subscribers({ prefix: 'c/' })).rejects.toMatchObject({ code: 'ERR_TOO_LARGE' });
    await all[6_553]!.close();
    await kv.subscribe('more', nothing);
    const names = (await kv.subscribers({ prefix: 'c/6553' })).map(({ channel }) => channel);
    expect(names).toEqual([0, 1, 2, 3, 4, 5].map((digit) => `c/6553${digit}`));
  });
});

test.each(kinds.filter((kind) => kind !== 'store'))(
  'close() of a %s sends what was published, also from a hook',
  async (kind) => {
    await using own = await Site.of(2);
    const other = await own.other(1);
    const kv = await own.open(kind, { logger: false, closeTimeoutMs: 20_000 });
    const lengths: number[] = [];
    await bytesOf(other).subscribe('c', ({ value }) => lengths.push(value.length));
    await expect.poll(() => kv.publish('c', '').then(() => lengths.length), patient).toBeGreaterThan(0);
    const gaps: ChannelGap[] = [];
    const { signal } = await kv.subscribe('d', nothing, { onGap: (gap) => gaps.push(gap) });
    kv.onClose(() => void kv.publish('c', 'bye'));
    const published = Array.from({ length: 8 }, () => bytesOf(kv).publish('c', new Uint8Array(MiB)));
    gaps.length = 0;
    await Promise.all([kv.close(), ...published]);
    await expect.poll(() => lengths.filter(Boolean), patient).toEqual([...published.map(() => MiB), 3]);
    expect([signal.reason, gaps]).toMatchObject([{ code: 'ERR_CLOSED' }, []]);
    await expect(kv.publish('c', '')).rejects.toMatchObject({ code: 'ERR_CLOSED', outcome: 'not-applied' });
    await expect.poll(() => other.subscribers('d'), patient).toEqual([]);
  },
);

test.each(['peer', 'thread'] as const)('a %s waits until it has joined, and fails once removed', async (kind) => {
  await using site = await Site.of(3);
  const kv = await site.open(kind, { logger: false });
  for (const call of [kv.publish('c', '', { timeoutMs: 50 }), kv.subscribe('c', nothing, { timeoutMs: 50 })])
    await expect(call).rejects.toMatchObject({ code: 'ERR_NO_LEADER' });
  const subscribing = kv.subscribe('c', nothing, { timeoutMs: Infinity });
  const [other] = await Promise.all([site.other(1), site.other(2)]);
  const { signal } = await subscribing;
  await other.ready();
  await expect.poll(() => other.members.remove(kv.name).then(() => true), patient).toBe(true);
  await expect.poll(() => signal.reason, patient).toMatchObject({ code: 'ERR_REMOVED' });
  await expect(kv.publish('c', '')).rejects.toMatchObject({ code: 'ERR_REMOVED', outcome: 'not-applied' });
  await expect(kv.subscribers('c')).rejects.toMatchObject({ code: 'ERR_REMOVED' });
});

test("a shared peer's worker keeps its subscriptions through a takeover, with a gap", async () => {
  await using site = await Site.of(1);
  const kv = await site.open('shared worker', { logger: false });
  const seen = await listen(kv, 'c');
  await site.server!.publish('c', 'last');
  await site.server!.close();
  await expect.poll(() => seen, patient).toEqual(['c=last', { resumed: false }, { resumed: true }]);
  await kv.publish('c', 'again');
  await expect.poll(() => [seen.at(-1), kv.peer?.name], patient).toEqual(['c=again', kv.name]);
});

test.each(['shared worker', 'client'] as const)('no publish of a %s fails during a graceful restart', async (kind) => {
  await using site = await Site.of(1);
  const kv = await site.open(kind, { logger: false, closeTimeoutMs: 20_000 });
  const seen = await listen(kv, 'c');
  const sent: string[] = [];
  const publish = async () => {
    while (seen.length === 0 || !seen.some((each) => typeof each !== 'string' && each.resumed)) {
      sent.push(`c=${sent.length}`);
      await kv.publish('c', String(sent.length - 1), { timeoutMs: Infinity });
    }
  };
  const restart = async () => {
    await site.server!.close();
    if (kind === 'client') await site.other(0);
  };
  await Promise.all([restart(), ...Array.from({ length: 8 }, publish)]);
  expect(sent.length).toBeGreaterThanOrEqual(8);
});
