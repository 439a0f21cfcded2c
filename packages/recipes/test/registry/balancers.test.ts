import {
  consistentHash,
  leastPending,
  peakEwma,
  random,
  roundRobin,
  sticky,
  subset,
  weighted,
  zoneAware,
  type Balancer,
  type Instance,
} from '@coterie/recipes';
import { describe, expect, test, vi } from 'vitest';

/** Chance that is the same in every run. */
function chance(seed = 1): () => number {
  let state = seed;
  return () => {
    state = (Math.imul(state, 1_103_515_245) + 12_345) & 0x7fffffff;
    return state / 2 ** 31;
  };
}

const instance = (id: string, more: Partial<Instance> = {}): Instance => ({
  id,
  name: 'x',
  address: 'h',
  port: 1,
  url: 'http://h:1',
  weight: 1,
  status: 'passing',
  meta: {},
  ...more,
});
const three = ['a', 'b', 'c'].map((id) => instance(id));

/** How often each is chosen, as shares of all. */
function shares(balancer: Balancer, instances: readonly Instance[], hashKey?: (n: number) => string) {
  const times = 10_000;
  const counts = new Map(instances.map(({ id }) => [id, 0]));
  for (let n = 0; n < times; n++) {
    const chosen = balancer.choose(instances, hashKey === undefined ? {} : { hashKey: hashKey(n) })!;
    counts.set(chosen.id, counts.get(chosen.id)! + 1);
  }
  return Object.fromEntries([...counts].map(([id, count]) => [id, count / times]));
}

describe('balancers', () => {
  const all: readonly [string, () => Balancer][] = [
    ['roundRobin', () => roundRobin(chance())],
    ['random', () => random(chance())],
    ['weighted', weighted],
    ['leastPending', () => leastPending(chance())],
    ['peakEwma', () => peakEwma(chance())],
    ['consistentHash', () => consistentHash({}, chance())],
    ['sticky', () => sticky(random(chance()))],
    ['subset', () => subset(2, random(chance()), { of: 'me' })],
    ['zoneAware', () => zoneAware(random(chance()), { zone: 'n' }, chance())],
  ];
  test.each(all)('%s picks only from the given list, which may be empty', (_name, make) => {
    const balancer = make();
    expect(balancer.choose([], {})).toBeUndefined();
    expect(balancer.choose([three[0]!], {})).toBe(three[0]);
    for (let n = 0; n < 100; n++) {
      const given = three.slice(n % 3);
      const chosen = balancer.choose(given, { hashKey: String(n) });
      expect(given).toContain(chosen);
      balancer.began?.(chosen!);
      balancer.ended?.(chosen!, { ok: true, latencyMs: n });
    }
  });

  test.each(all.slice(0, 6))('%s spreads picks evenly over equal instances', (_name, make) => {
    for (const share of Object.values(shares(make(), three, String))) expect(share).toBeCloseTo(1 / 3, 1);
  });

  test('weighted interleaves its picks in proportion to the weights', () => {
    const instances = [instance('a', { weight: 5 }), instance('b'), instance('c')];
    const balancer = weighted();
    const order = Array.from({ length: 7 }, () => balancer.choose(instances, {})!.id).join('');
    expect(order).toBe('aabacaa');
  });

  test.each(all.slice(1, 6))('%s picks in proportion to the weights when there is no load', (_name, make) => {
    const instances = [instance('a', { weight: 2 }), instance('b', { weight: 0.5 }), instance('c', { weight: 1.5 })];
    const found = shares(make(), instances, String);
    for (const { id, weight } of instances) expect(found[id]).toBeCloseTo(weight / 4, 1);
  });

  test('leastPending avoids a busy instance, and peakEwma a slow one', () => {
    const busy = leastPending(chance());
    for (let n = 0; n < 10; n++) busy.began?.(three[0]!);
    expect(shares(busy, three).a).toBe(0);
    const slow = peakEwma(chance());
    for (const each of three) {
      slow.began?.(each);
      slow.ended?.(each, { ok: true, latencyMs: each.id === 'a' ? 500 : 5 });
    }
    for (let n = 0; n < 200; n++) {
      const chosen = slow.choose(three, {})!;
      expect(chosen.id).not.toBe('a');
      slow.began?.(chosen);
      slow.ended?.(chosen, { ok: true, latencyMs: 5 });
    }
  });

  test('peakEwma returns to an instance that was slow once, and does not reward fast failures', () => {
    const balancer = peakEwma(chance());
    /** Of so many requests, those that one of them gets. */
    const asked = (times: number, of: string, answer: { ok: boolean; latencyMs: number }) => {
      let count = 0;
      for (let n = 0; n < times; n++) {
        const { id } = balancer.choose(three, {})!;
        const chosen = three.find((each) => each.id === id)!;
        balancer.began!(chosen);
        balancer.ended!(chosen, id === of ? answer : { ok: true, latencyMs: 10 });
        if (id === of) count++;
      }
      return count;
    };
    expect(asked(3_000, 'a', { ok: false, latencyMs: 1 })).toBeLessThan(300);
    asked(10, 'a', { ok: true, latencyMs: 5_000 });
    expect(asked(10_000, 'a', { ok: true, latencyMs: 10 })).toBeGreaterThan(2_000);
  });

  test('consistentHash remaps only the keys of a removed instance, and bounds the load of a hot key', () => {
    const [before, after] = [consistentHash(), consistentHash()];
    for (let n = 0; n < 1_000; n++) {
      const hints = { hashKey: `user/${n}` };
      const chosen = before.choose(three, hints)!;
      if (chosen.id !== 'c') expect(after.choose(three.slice(0, 2), hints)).toBe(chosen);
    }
    const hot = consistentHash({ load: 1.25 });
    const under = new Map<string, number>();
    for (let n = 0; n < 30; n++) {
      const chosen = hot.choose(three, { hashKey: 'hot' })!;
      hot.began?.(chosen);
      under.set(chosen.id, (under.get(chosen.id) ?? 0) + 1);
    }
    expect(Math.max(...under.values())).toBeLessThanOrEqual(Math.ceil((30 / 3) * 1.25));
  });

  const fleet = (count: number): Instance[] =>
    Array.from({ length: count }, (_, n) => instance(`pay-${n}`, { weight: 1 + (n % 7) }));

  test('consistentHash maps keys as release 0.3.0 does', () => {
    const [balancer, instances] = [consistentHash(), fleet(300)];
    const keys = ['', 'ü😀', ...Array.from({ length: 10 }, (_, n) => `user/${n}`)];
    for (let round = 0; round < 2; round++)
      expect(keys.map((hashKey) => balancer.choose(instances, { hashKey })!.id.slice(4)).join()).toBe(
        '219,240,90,199,279,131,27,214,117,268,13,237',
      );
  });

  test.each(all)('%s does not read every instance for a key that it has seen', (_name, make) => {
    let reads = 0;
    const instances = fleet(1_000).map(
      (each) => new Proxy(each, { get: (...args) => (reads++, Reflect.get(...args)) }),
    );
    const balancer = make();
    for (let n = 0; n < 10; n++) balancer.choose(instances, { hashKey: String(n) });
    reads = 0;
    for (let n = 0; n < 1_000; n++) balancer.choose(instances, { hashKey: String(n % 10) });
    expect(reads).toBeLessThan(20_000);
  });

  test.each([false, true])('weighted gives exact shares in each cycle; with a new list each time: %s', (copy) => {
    const [balancer, instances] = [weighted(), fleet(21)];
    for (let cycle = 0; cycle < 3; cycle++) {
      const picks = Array.from({ length: 84 }, () => balancer.choose(copy ? [...instances] : instances, {}));
      for (const each of instances) expect(picks.filter((pick) => pick === each)).toHaveLength(each.weight);
    }
  });

  test('weighted uses every instance behind a filter that alternates between new arrays', () => {
    const [balancer, instances] = [weighted(), ['a1', 'a2', 'b1', 'b2'].map((id) => instance(id))];
    const choose: Balancer['choose'] = (list, { hashKey }) =>
      balancer.choose(
        list.filter(({ id }) => id.startsWith(hashKey!)),
        {},
      );
    expect(Object.values(shares({ choose }, instances, (n) => 'ab'[n % 2]!))).toEqual([0.25, 0.25, 0.25, 0.25]);
  });

  test.each([weighted, consistentHash])('reuses its work behind a filter that passes new arrays: %#', (make) => {
    let reads = 0;
    const instances = fleet(200).map((each) => ({
      ...each,
      get id() {
        reads++;
        return each.id;
      },
    }));
    const balancer = make();
    for (let n = 0; n < 300; n++) balancer.choose(instances.slice(n % 3), { hashKey: String(n % 10) });
    expect(reads).toBeLessThan(5_000);
  });

  test('weighted follows a changed weight in a new array', () => {
    const [balancer, a, b] = [weighted(), { ...instance('a') }, instance('b')];
    balancer.choose([a, b], {});
    a.weight = 0;
    expect(shares(balancer, [a, b])).toEqual({ a: 0, b: 1 });
  });

  test("consistentHash falls back to a key's next-ranked instance under load, and caches the ranking", () => {
    const [balancer, instances] = [consistentHash(), fleet(300)];
    const hints = { hashKey: 'hot' };
    let rest = instances;
    for (let rank = 0; rank < 20; rank++) {
      const chosen = balancer.choose(instances, hints)!;
      expect(chosen).toBe(consistentHash().choose(rest, hints));
      const log = vi.spyOn(Math, 'log');
      balancer.choose(instances, hints);
      const scored = log.mock.calls.length;
      log.mockRestore();
      if (rank < 4) expect(scored).toBe(0);
      balancer.began!(chosen);
      rest = rest.filter((each) => each !== chosen);
    }
  });

  test.each([() => sticky(roundRobin()), consistentHash])('zoneAware keeps a key in its zone: %#', (make) => {
    const instances = ['n', 's', 's', 's', 's'].map((zone, n) => instance(zone + String(n), { zone }));
    const balancer = zoneAware(make(), { zone: 'n' }, chance());
    expect(Object.values(shares(balancer, instances, () => 'ann'))).toContain(1);
    expect(shares(balancer, instances, String).n0).toBeCloseTo(0.8, 1);
  });

  test('sticky keeps a key on one instance, and subset picks a different subset for each process', () => {
    const balancer = sticky(random(chance()));
    const first = balancer.choose(three, { hashKey: 'u' });
    for (let n = 0; n < 50; n++) expect(balancer.choose(three, { hashKey: 'u' })).toBe(first);
    const many = Array.from({ length: 100 }, (_, n) => instance(String(n)));
    const taken = (of: string) =>
      Object.entries(shares(subset(5, random(chance()), { of }), many)).filter(([, n]) => n);
    expect(taken('p').length).toBe(5);
    expect(taken('p').map(([id]) => id)).not.toEqual(taken('q').map(([id]) => id));
  });

  test('sticky keeps a recurring key among many one-time keys, and does not slow down', () => {
    const balancer = sticky(random(chance()));
    const first = balancer.choose(three, { hashKey: 'u' });
    // To look for the oldest of them took longer with each one: half a minute for these.
    for (let n = 0; n < 600_000; n++) {
      balancer.choose(three, { hashKey: String(n) });
      if (n % 50_000 === 0) expect(balancer.choose(three, { hashKey: 'u' })).toBe(first);
    }
  }, 15_000);

  test('zoneAware stays in its zone while that has enough instances, then spills over proportionally', () => {
    const zone = (name: string, count: number) =>
      Array.from({ length: count }, (_, n) => instance(`${name}${n}`, { zone: name }));
    const local = (here: number) => {
      const balancer = zoneAware(random(chance()), { zone: 'n' }, chance(7));
      const found = shares(balancer, [...zone('n', here), ...zone('s', 4)]);
      return Object.entries(found).reduce((sum, [id, share]) => sum + (id.startsWith('n') ? share : 0), 0);
    };
    expect(local(4)).toBe(1);
    expect(local(2)).toBe(1);
    expect(local(1)).toBeCloseTo(0.8, 1);
    expect(local(0)).toBe(0);
  });
});

test.each<[string, Balancer]>([
  ['consistentHash', consistentHash()],
  ['random', random(chance())],
  ['sticky', sticky(roundRobin())],
  ['subset', subset(2, roundRobin(), { of: 'me' })],
  ['weighted', weighted()],
  ['zoneAware', zoneAware(roundRobin(), { zone: 'z' })],
])("%s follows changes to the caller's own array", (_, balancer) => {
  const list: Instance[] = [];
  for (const ids of ['abc', 'def', 'gh']) {
    list.splice(0, 3, ...ids.split('').map((id, at) => instance(id, { weight: 1 + at })));
    for (let n = 0; n < 20; n++) expect(list).toContain(balancer.choose(list, { hashKey: `user ${n}` }));
  }
});
