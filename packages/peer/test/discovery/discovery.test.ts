import { openStore } from '@coterie/mvcc';
import { describe, expect, test } from 'vitest';
import { encodeAnnouncement } from '../../src/discovery/announcement.js';
import { DnsSource } from '../../src/discovery/dns-source.js';
import { ServiceSource } from '../../src/discovery/service-source.js';
import { problemsOf, Replicas, type Replica } from './replicas.js';

/** SRV records for one-letter hosts. */
function srv(hosts: () => string | Promise<string>): DnsSource {
  return new DnsSource('_c._tcp.orders.test', {
    srv: async () => (await hosts()).split('').map((name) => ({ name, port: 1 })),
    addresses: async () => [],
  });
}

function startAll(world: Replicas, names: string, hosts: () => string | Promise<string>, expected = 3): Replica[] {
  return names.split('').map((name) => world.start(name, { source: srv(hosts), expect: expected }));
}

describe('discovery through DNS', () => {
  test('the first three of five peers bootstrap the cluster, and the others are directed to them', async () => {
    const world = new Replicas();
    const [e] = startAll(world, 'edcba', () => 'abcde');
    await world.run(3000);
    expect(world.clusters()).toEqual(['abc']);
    expect(e!.discovery.joinUrls()).toContainEqual(expect.stringMatching(/^ws:..[abc]:1$/));
    expect([...world.byUrl.values()].map(problemsOf)).toEqual(Array(5).fill(''));
    expect(world.logged).toEqual([]);
  });

  test('failed, hanging, empty and partial answers are retried, and each is reported', async () => {
    const world = new Replicas();
    let hosts: () => Promise<string> = () => Promise.reject(new Error('ESERVFAIL'));
    const [a, , c] = startAll(world, 'abc', () => hosts());
    const after = async (ms: number, replica = a!): Promise<string> => (await world.run(ms), problemsOf(replica));
    expect(await after(1000)).toContain("cluster.dns '_c._tcp.orders.test' cannot be read (ESERVFAIL)");
    hosts = () => new Promise(() => undefined);
    expect(await after(61_000)).toContain('no answer within 60000 ms');
    hosts = async () => '';
    expect(await after(61_000)).toMatch(/lists no addresses yet.*publishNotReadyAddresses/);
    hosts = async () => 'ab';
    expect(await after(3000)).toContain('found 2 (a, b), cluster.expect is 3');
    expect(problemsOf(c!)).toContain('does not list this peer (ws://c:1) yet');
    hosts = async () => 'abc';
    expect(await after(4000)).toBe('');
    expect(world.clusters()).toEqual(['abc']);
  });

  test.each([5100, 20_000])(
    'peers that start at different times form a cluster although each DNS answer takes %i ms',
    async (ms) => {
      const world = new Replicas();
      const slow = (): Promise<string> => new Promise((resolve) => world.time.schedule(ms, () => resolve('abc')));
      for (const name of 'abc') {
        startAll(world, name, slow);
        await world.run(ms / 3);
      }
      await world.run(ms + 3000);
      expect(world.clusters()).toEqual(['abc']);
    },
  );

  test.each([1, 3])(
    'a hanging lookup delays the bootstrap by at most 5 s, and is aborted (hanging lookups: %i)',
    async (hanging) => {
      const world = new Replicas();
      const hung: AbortSignal[] = [];
      const source = new DnsSource('_c._tcp.orders.test', {
        srv: async (_name, signal) => {
          if (hung.length === hanging) return [{ name: 'a', port: 1 }];
          hung.push(signal);
          return new Promise(() => undefined);
        },
        addresses: async () => [],
      });
      world.start('a', { source, expect: 1 });
      await world.run(hanging * 5000 + 4000);
      expect(world.clusters()).toEqual(['a']);
      expect(hung.map(({ aborted }) => aborted)).toEqual(Array(hanging).fill(true));
    },
  );

  test('slow answers do not unblock the bootstrap if only every second one omits a silent address', async () => {
    const world = new Replicas();
    let answers = 0;
    const hosts = (): Promise<string> =>
      new Promise((resolve) => world.time.schedule(3000, () => resolve(answers++ % 2 === 0 ? 'az' : 'a')));
    startAll(world, 'a', hosts, 1);
    await world.run(20_000);
    expect(world.clusters()).toEqual([]);
  });

  test('a name without a port or SRV records is reported, with the advice to add a port', async () => {
    const world = new Replicas();
    const source = new DnsSource('orders.test', { srv: async () => [], addresses: async () => ['10.0.0.1'] });
    const a = world.start('a', { source, expect: 1 });
    await world.run(1000);
    expect(problemsOf(a)).toContain("write 'orders.test:PORT'");
  });

  test('a silent address blocks the bootstrap until its record expires, even if some answers omit it', async () => {
    const world = new Replicas();
    let expired = false;
    const hosts = (): string => (expired || Math.floor(world.time.now / 700) % 2 === 1 ? 'abc' : 'abcz');
    const [a] = startAll(world, 'abc', hosts);
    await world.run(10_000);
    expect(world.clusters()).toEqual([]);
    expect(a!.problems).toMatchObject([{ url: 'ws://z:1', reason: 'refused' }]);
    expired = true;
    await world.run(6000);
    expect(world.clusters()).toEqual(['abc']);
  });

  test('two groups whose DNS answers share only one peer form one cluster', async () => {
    const world = new Replicas();
    startAll(world, 'abc', () => 'abcd');
    startAll(world, 'defg', () => 'defg');
    await world.run(6000);
    expect(world.clusters()).toHaveLength(1);
  });

  test('empty replacements join the one survivor, and do not bootstrap once it is gone too', async () => {
    const world = new Replicas();
    let hosts = 'abc';
    const [a, b, c] = startAll(world, 'abc', () => hosts);
    await world.run(3000);
    world.kill(a!);
    world.kill(b!);
    hosts = 'abcd';
    const [d] = startAll(world, 'dab', () => hosts);
    await world.run(3000);
    expect(d!.discovery.joinUrls()).toEqual(['ws://c:1']);
    world.kill(c!);
    hosts = 'abd';
    await world.run(15_000);
    expect(world.clusters()).toEqual([]);
    expect(problemsOf(d!)).toContain('already bootstrapped');
  });

  test('a former member that has given up its member id does not bootstrap a new cluster', async () => {
    const world = new Replicas();
    const [a] = startAll(world, 'a', () => 'a', 1);
    await world.run(1000);
    expect(world.clusters()).toEqual(['a']);
    a!.identity = { format: 1, clusterId: 'orders', name: 'a', incarnation: 'second' };
    a!.discovery.follow(a!.identity);
    await world.run(5000);
    expect(world.clusters()).toEqual([]);
  });

  test('two clusters formed from disjoint DNS answers report each other until one is gone', async () => {
    const world = new Replicas();
    let merged = false;
    const [a] = startAll(world, 'abc', () => (merged ? 'abcdef' : 'abc'));
    const rivals = startAll(world, 'def', () => 'def');
    await world.run(3000);
    expect(world.clusters()).toEqual(['abc', 'def']);
    merged = true;
    await world.run(30_000);
    expect(a!.problems.map(({ name, reason }) => `${name} ${reason}`)).toContain('d other-founding');
    expect(problemsOf(rivals[0]!)).toContain('two clusters share cluster.dns');
    expect(world.logged).toContain('a: discovery has found a second cluster');
    for (const rival of rivals) world.kill(rival);
    await world.run(16_000);
    expect(a!.problems).toEqual([]);
  });

  test('founders are recorded under their advertised URLs, although DNS returns their IP addresses', async () => {
    const world = new Replicas();
    const addresses = ['10.0.0.1', '10.0.0.2', '10.0.0.3'];
    const source = new DnsSource('orders.test:1', { srv: async () => [], addresses: async () => addresses });
    const [a] = ['a', 'b', 'c'].map((name, i) =>
      world.start(name, { source, expect: 3, aliases: [`ws://${addresses[i]!}:1`] }),
    );
    await world.run(3000);
    expect(a!.identity.founders?.map(({ url }) => url)).toEqual(['ws://a:1', 'ws://b:1', 'ws://c:1']);
  });

  test.each([
    ['a missing cluster.expect', { expect: undefined }, { expect: undefined }, 'set cluster.expect'],
    ['a cluster.expect that differs between peers', { expect: 2 }, { expect: 3 }, 'cluster.expect is 2 on'],
    ['a learner among the expected peers', { expect: 2 }, { expect: 2, mayFound: false }, 'found 1 (a)'],
    [
      'an advertise URL that two peers share',
      { expect: 2, url: 'ws://b:1', aliases: ['ws://a:1'] },
      { expect: 2 },
      'its own advertise',
    ],
    ['an unreachable advertise URL', { expect: 2 }, { expect: 2, url: 'ws://x:1', aliases: ['ws://b:1'] }, 'ws://x:1'],
  ])('%s prevents the bootstrap and is reported', async (_, first, second, text) => {
    const world = new Replicas();
    const a = world.start('a', { source: srv(() => 'ab'), ...first });
    world.start('b', { source: srv(() => 'ab'), ...second });
    world.byUrl.delete('ws://x:1');
    await world.run(6000);
    expect(world.clusters()).toEqual([]);
    expect(problemsOf(a)).toContain(text);
    expect(world.logged).toContain('a: discovery needs attention');
  });

  test('two processes with the same name are reported', async () => {
    const world = new Replicas();
    const a = world.start('a', { source: srv(() => 'ab'), expect: 2 });
    world.start('a', { source: srv(() => 'ab'), expect: 2, url: 'ws://b:1' });
    await world.run(3000);
    expect(problemsOf(a)).toContain("both use the name 'a'");
  });

  test('members do not probe each other, and new peers send at most five probes each to find a member', async () => {
    const world = new Replicas();
    let hosts = 'abc';
    startAll(world, hosts, () => hosts);
    await world.run(3000);
    world.probes = 0;
    await world.run(20_000);
    expect(world.probes).toBe(0);
    hosts = 'abcdefghijklm';
    startAll(world, hosts.slice(3), () => hosts);
    await world.run(4000);
    expect(world.probes).toBeLessThanOrEqual(10 * 5);
  });

  test('a peer has at most three probes in flight if answers are slow, and a cluster still forms', async () => {
    const world = new Replicas();
    world.latencyMs = 2000;
    startAll(world, 'abcdefg', () => 'abcdefg');
    while (world.clusters().length === 0 && world.time.now < 120_000) await world.run(1000);
    expect(world.clusters()).toHaveLength(1);
    expect(world.probes / 7).toBeLessThanOrEqual(3 * (1 + world.time.now / world.latencyMs));
  });

  test('an announcement from a caller that may not join does not prevent the bootstrap', async () => {
    const world = new Replicas();
    const [a] = startAll(world, 'a', () => 'a', 1);
    const claim = encodeAnnouncement({ name: 'x', incarnation: 'x', url: 'ws://x:1', epoch: 0, memberOf: 5 });
    a!.discovery.answer(claim, false);
    await world.run(1000);
    expect(world.clusters()).toEqual(['a']);
  });

  test('thirty peers form one cluster with fewer than three probes per ordered pair of peers', async () => {
    const world = new Replicas();
    const names = 'abcdefghijklmnopqrstuvwxyz____'.split('').map((letter, i) => `${letter === '_' ? 'z' : letter}${i}`);
    const resolver = { srv: async () => names.map((name) => ({ name, port: 1 })), addresses: async () => [] };
    for (const name of names) world.start(name, { source: new DnsSource('orders.test', resolver), expect: 3 });
    while (world.clusters()[0] !== 'a0b1c2' && world.time.now < 20_000) await world.run(100);
    expect(world.clusters()).toEqual(['a0b1c2']);
    expect(world.probes).toBeLessThan(3 * 30 * 30);
  });
});

describe('discovery through a service', () => {
  test('the first to register are the founders, and the token records their cluster', async () => {
    await using kv = await openStore({ dir: ':memory:' });
    const world = new Replicas();
    const replicas: Replica[] = [];
    for (const name of 'edcba') {
      replicas.push(world.start(name, { source: new ServiceSource(kv, 't'), expect: 3 }));
      await world.run(100);
    }
    await world.run(5000);
    expect(world.clusters()).toEqual(['cde']);
    expect((await kv.get('coterie/discovery/t/uid'))?.value).toBe(String(replicas[0]!.identity.uid));
  });

  test('a used token cannot bootstrap a second cluster, even after all members are lost', async () => {
    await using kv = await openStore({ dir: ':memory:' });
    const world = new Replicas();
    const first = world.start('a', { source: new ServiceSource(kv, 't'), expect: 1 });
    await world.run(2000);
    expect(world.clusters()).toEqual(['a']);
    world.kill(first);
    const second = world.start('a', { source: new ServiceSource(kv, 't'), expect: 1 });
    await world.run(5000);
    expect(world.clusters()).toEqual([]);
    expect(problemsOf(second)).toContain('use a new cluster.discovery.token');
  });

  test('of two peers that share a token but cannot see each other, only one bootstraps a cluster', async () => {
    await using kv = await openStore({ dir: ':memory:' });
    const world = new Replicas();
    for (const name of 'ab') {
      const source = new ServiceSource(kv, 't');
      source.list = async ({ url }) => ({ urls: [url], rank: 0 });
      world.start(name, { source, expect: 1 });
    }
    await world.run(3000);
    expect(world.clusters()).toHaveLength(1);
  });

  test('a peer that registers again keeps its rank with any store encoding, and replaces a lost lease', async () => {
    await using kv = await openStore({ dir: ':memory:' });
    const { signal } = new AbortController();
    const first = await new ServiceSource(kv, 't').list({ name: 'a', url: 'ws://old:1' }, signal);
    const again = new ServiceSource(kv.withEncoding({ key: 'bytes', value: 'json' }), 't');
    expect(await again.list({ name: 'a', url: 'ws://a:1' }, signal)).toEqual({ urls: ['ws://a:1'], rank: first.rank });
    for (const { id } of await kv.leases()) await (await kv.attachLease(id)).revoke();
    await again.list({ name: 'a', url: 'ws://a:1' }, signal).catch(() => undefined);
    expect((await again.list({ name: 'a', url: 'ws://a:1' }, signal)).urls).toEqual(['ws://a:1']);
    await again.close(signal);
    expect((await kv.range({ all: true })).entries).toEqual([]);
  });

  test('a cluster.discovery.kv function is retried if it fails, and its store is closed with discovery', async () => {
    const kv = await openStore({ dir: ':memory:' });
    const attempts = [Promise.reject.bind(Promise, new Error('down')), () => Promise.resolve(kv)];
    const source = new ServiceSource(() => attempts.shift()!() as Promise<typeof kv>, 't');
    const world = new Replicas();
    world.start('a', { source, expect: 1 });
    await world.run(3000);
    expect(world.clusters()).toEqual(['a']);
    await source.close(new AbortController().signal);
    await expect(kv.get('k')).rejects.toMatchObject({ code: 'ERR_CLOSED' });
  });

  test.each([undefined, {}])(
    'a cluster.discovery.kv function that returns %o instead of a store is reported',
    async (result) => {
      const source = new ServiceSource(async () => result as never, 't');
      const world = new Replicas();
      const a = world.start('a', { source, expect: 1 });
      await world.run(1000);
      expect(problemsOf(a)).toContain('cluster.discovery.kv must return a Kv');
    },
  );

  test('a member reports a token that belongs to another cluster, and logs a service outage once', async () => {
    const kv = await openStore({ dir: ':memory:' });
    const world = new Replicas();
    const a = world.start('a', { source: new ServiceSource(kv, 't'), expect: 1 });
    await world.run(2000);
    await kv.put('coterie/discovery/t/uid', '5');
    await world.run(3000);
    expect(problemsOf(a)).toContain("the token 't' belongs to another cluster (uid 5");
    await kv.delete('coterie/discovery/t/uid');
    await world.run(3000);
    expect((await kv.get('coterie/discovery/t/uid'))?.value).toBe(String(a.identity.uid));
    await kv.close();
    await world.run(20_000);
    expect(a.problems).toEqual([]);
    expect(world.logged).toEqual([expect.stringContaining('the discovery source cannot be read')]);
  });
});
