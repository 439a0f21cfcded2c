import { promisify } from 'node:util';
import type { Kv } from '@coterie/kv';
import Keyv from 'keyv';
import { describe, expect, onTestFinished, test } from 'vitest';
import { CoterieStore } from '../../src/express-session.js';
import { KeyvCoterie } from '../../src/keyv.js';
import {
  createCache,
  createConfig,
  createCron,
  createElections,
  createIds,
  createLocks,
  createRateLimiter,
  createRegistry,
  createSingletons,
  createTopics,
} from '../../src/recipes.js';
import { createTestCluster } from '../../src/testing/index.js';
import { byRole, dayMs, hourMs, midnight, minuteMs, started } from './started-cluster.js';

describe('virtual time', () => {
  test('does not advance while a healthy cluster serves calls', async () => {
    const { peers, now } = await started();
    for (let i = 0; i < 100; i++) await peers[i % 3]!.add('n', 1);
    await createLocks(peers[0])
      .mutex('m')
      .run(() => new Promise((resolve) => setTimeout(resolve, 100)));
    expect((await peers[2].get('n'))?.value).toBe('100');
    expect(now()).toBe(midnight);
  });

  test('waits for the real I/O of a cron handler, but not for one that never ends', async () => {
    const { peers, advance, close } = await createTestCluster({ size: 1, now: midnight + minuteMs });
    onTestFinished(close);
    const cron = createCron(peers[0]);
    let runs = 0;
    const work = (): Promise<unknown> => new Promise((resolve) => setTimeout(resolve, 150)).then(() => runs++);
    await cron.schedule('io', '0 * * * *', work, { tz: 'UTC' });
    const stuck = ({ signal }: { signal: AbortSignal }): Promise<unknown> =>
      new Promise((resolve) => signal.addEventListener('abort', resolve));
    await cron.schedule('stuck', '30 * * * *', stuck, { tz: 'UTC' });
    await advance(4 * hourMs);
    expect(runs).toBe(4);
  });

  test('does not advance while an isolated peer retries in the background', async () => {
    const { peers, now, isolate, advance } = await started();
    await createLocks(peers[0]).mutex('m').acquire();
    await createCron(peers[0]).schedule('job', '* * * * *', () => undefined);
    await advance(100);
    isolate('a');
    for (const ms of [4_000, 7_000, 90_000]) {
      const expected = now() + ms;
      await advance(ms);
      await new Promise((resolve) => setTimeout(resolve, 30));
      expect(now()).toBe(expected);
    }
  });

  test('reports expiries within a long advance on time', async () => {
    const { peers, advance, now } = await started();
    await createLocks(peers[2]).mutex('m').acquire();
    const lease = await peers[1].lease({ ttlMs: 2 * hourMs, keepAlive: false });
    await peers[0].put('leased', '', { lease });
    await peers[0].put('timed', '', { ttlMs: hourMs + 1_234 });
    const seen: Record<string, number> = {};
    lease.signal.addEventListener('abort', () => (seen['handle'] = now() - midnight));
    const watched = (async () => {
      for await (const { events } of peers[1].watch({ all: true })) {
        for (const event of events) if (event.type === 'delete') seen[event.entry.key] = now() - midnight;
        if ('leased' in seen) return;
      }
    })();
    await advance(3 * hourMs);
    await watched;
    expect(seen['timed']! - hourMs - 1_234).toSatisfy((lateMs: number) => lateMs >= 0 && lateMs <= 50);
    expect(seen['leased']! - 2 * hourMs).toSatisfy((lateMs: number) => lateMs >= 0 && lateMs <= 50);
    expect(seen['handle']).toBeLessThan(seen['leased']!);
  });

  test('keeps a TTL across a long advance and a change of leader', async () => {
    const cluster = await started();
    const [leader, other] = byRole(cluster);
    await other.put('k', '', { ttlMs: 2 * hourMs });
    await cluster.advance(hourMs);
    await cluster.crash(leader.name);
    expect(Math.abs((await other.ttl('k'))! - hourMs)).toBeLessThan(3_000);
  });

  test('advances beside an endless loop of writes or reads', async () => {
    const { peers, advance } = await started();
    const lock = await createLocks(peers[1]).mutex('m').acquire();
    for (const call of [() => peers[0].add('n', 1), () => peers[1].get('n')]) {
      const stop = new AbortController();
      const loop = (async () => {
        while (!stop.signal.aborted) await call();
      })();
      await advance(6_000);
      stop.abort();
      await loop;
    }
    expect(lock.signal.aborted).toBe(false);
  });

  test('serves writes and watches after an idle year', async () => {
    const { peers, advance } = await started();
    const watched = peers[0].watch('k')[Symbol.asyncIterator]().next();
    for (const round of [0, 3]) {
      for (const [at, peer] of peers.entries()) expect((await peer.add('n', 1)).value).toBe(round + at + 1);
      await advance(365 * dayMs);
    }
    await peers[1].put('k', 'v');
    expect((await watched).value.events).toHaveLength(1);
  });

  test('adds up concurrent advances', async () => {
    const { advance, now } = await started();
    await Promise.all([advance(hourMs), advance(0.5), advance(999.5)]);
    expect(now()).toBe(midnight + hourMs + 1_000);
  });

  test('renews a lease before a fault in the middle of a long advance', async () => {
    const { peers, advance, now, isolate } = await started();
    const lock = await createLocks(peers[0]).mutex('m').acquire();
    const next = createLocks(peers[1]).mutex('m').acquire();
    const lostFirst = next.then(() => lock.signal.aborted);
    const advancing = advance(hourMs);
    while (now() < midnight + 2 * minuteMs) await new Promise((resolve) => setImmediate(resolve));
    isolate('a');
    await advancing;
    expect(await lostFirst).toBe(true);
  });
});

describe('an awaited call finishes without advance', () => {
  test('after the leader has crashed', async () => {
    const cluster = await started();
    const [leader, other] = byRole(cluster);
    await cluster.crash(leader.name);
    await createLocks(other)
      .mutex('m')
      .run((lock) => lock.kv.put('k', 'v'));
    expect(cluster.now() - midnight).toBeLessThan(5_000);
  });

  test('with an error on an isolated peer', async () => {
    const cluster = await started();
    cluster.isolate('b');
    await expect(cluster.peers[1].put('k', 'v')).rejects.toMatchObject({
      code: expect.stringMatching(/TIMEOUT|LEADER/),
    });
    await expect(cluster.peers[1].get('k')).rejects.toMatchObject({ code: expect.stringMatching(/TIMEOUT|LEADER/) });
    cluster.heal();
    expect((await cluster.peers[1].put('k', 'v')).ok).toBe(true);
  });

  test('when updates back off, and when a lock times out', async () => {
    const { peers } = await started();
    const lock = await createLocks(peers[0]).mutex('m').acquire();
    const views = [...peers, ...peers, ...peers, lock.kv, lock.kv, lock.kv] as Kv[];
    await Promise.all(views.map((kv) => kv.update('n', (value) => String(Number(value ?? 0) + 1))));
    expect((await peers[0].get('n'))?.value).toBe('12');
    const late = createLocks(peers[1]).mutex('m').acquire({ timeoutMs: 100 });
    await expect(late).rejects.toMatchObject({ code: 'ERR_TIMEOUT' });
  });

  test('in each recipe, on all peers at once', async () => {
    const { peers } = await started();
    const results = await Promise.all(
      peers.map(async (peer) => {
        const limiter = createRateLimiter(peer, { name: 'l', rate: 1, perMs: hourMs, burst: 20 });
        const taken = await Promise.all(Array.from({ length: 10 }, () => limiter.take('k')));
        await createElections(peer)
          .election('e')
          .runWhileLeader((lead) => lead.kv.add('led', 1));
        await createIds(peer).block('ids').ready();
        const topic = createTopics(peer).topic('t');
        await topic.publish(peer.name);
        for await (const message of topic.subscribe({ group: peer.name })) {
          await message.ack();
          break;
        }
        const namespace = createConfig(peer).namespace(peer.name);
        await (await namespace.draft()).set('k', 1).publish({ author: peer.name });
        await (await namespace.client({ instanceId: peer.name })).close();
        const registration = await createRegistry(peer).register({ name: 's', address: peer.name, port: 1 });
        await createRegistry(peer).service('s').ready();
        await registration.close();
        await createSingletons(peer)
          .singleton('one', () => ({ ping: () => 'pong' }))
          .call('ping', undefined);
        return taken.filter(({ ok }) => ok).length;
      }),
    );
    expect(results.reduce((sum, granted) => sum + granted)).toSatisfy((sum: number) => sum > 10 && sum <= 20);
  });
});

describe('the virtual clock applies', () => {
  test('through namespaces, encodings and fenced views', async () => {
    const { peers, advance } = await started();
    const lock = await createLocks(peers[0].namespace('app/')).mutex('m').acquire();
    const view = lock.kv.namespace('inner/').withEncoding({ value: 'json' });
    const limiter = createRateLimiter(view, { name: 'l', rate: 1, perMs: minuteMs, burst: 1 });
    let loads = 0;
    const cache = createCache(view, { name: 'c', load: () => ++loads, ttlMs: minuteMs });
    const observe = async () => [(await limiter.take('k')).ok, await cache.get('k')];
    expect([await observe(), await observe()]).toEqual([
      [true, 1],
      [false, 1],
    ]);
    await advance(minuteMs + 1);
    expect(await observe()).toEqual([true, 2]);
  });

  test('to the entries of adapters, also when it is far from the system clock', async () => {
    const { peers, advance } = await started();
    const [keyv, sessions] = [new Keyv(new KeyvCoterie(peers[0])), new CoterieStore(peers[0])];
    const read = async () => [await keyv.get('k'), await promisify(sessions.get.bind(sessions))('id')];
    await keyv.set('k', 'v', hourMs);
    await promisify(sessions.set.bind(sessions))('id', { cookie: { expires: new Date(Date.now() + hourMs) } });
    await advance(hourMs - minuteMs);
    expect(await read()).toEqual(['v', expect.any(Object)]);
    await advance(2 * minuteMs);
    expect(await read()).toEqual([undefined, null]);
  });
});

describe('faults', () => {
  test('a crash releases nothing, and ends the calls and watches of that peer', async () => {
    const { peers, crash, advance } = await started();
    const lock = await createLocks(peers[0]).mutex('m').acquire();
    const watched = peers[0].watch('k')[Symbol.asyncIterator]().next();
    const pending = peers[0].put('other', 'v').catch((error: unknown) => error);
    await crash('a');
    expect(await pending).toMatchObject({ code: 'ERR_CLOSED', outcome: 'unknown' });
    await expect(peers[0].get('k')).rejects.toMatchObject({ code: 'ERR_CLOSED' });
    expect([lock.signal.aborted, (await watched).done, await peers[0].closed]).toEqual([
      true,
      true,
      { reason: 'closed' },
    ]);
    const mutex = createLocks(peers[1]).mutex('m');
    expect(await mutex.tryAcquire()).toBeUndefined();
    await advance(13_000);
    expect(await mutex.tryAcquire()).toBeDefined();
  });

  test.each([1, 2, 3, 5, 9])('%i peers keep their data when all crash', async (size) => {
    const { peers, crash, restart, advance, close } = await createTestCluster({ size });
    onTestFinished(close);
    await peers[0].put('k', 'v');
    for (const { name } of peers) await crash(name);
    await advance(hourMs);
    for (const { name } of peers) await restart(name);
    for (const peer of peers) expect((await peer.get('k'))?.value).toBe('v');
  });

  test('a restarted peer has caught up', async () => {
    const { peers, crash, restart, advance } = await started();
    await crash('c');
    await peers[0].put('k', 'v');
    await advance(dayMs);
    expect(await restart('c')).toBe(peers[2]);
    expect((await peers[2].get('k', { consistency: 'serializable' }))?.value).toBe('v');
  });

  test.each(['isolate', 'crash'] as const)('restart() resolves although %s loses the quorum', async (fault) => {
    const cluster = await started();
    await Promise.all([cluster.crash('a'), cluster.crash('b')]);
    const [old] = cluster.peers;
    const restarted = cluster.restart('a');
    for (let turn = 0; turn < 20 || cluster.peers[0] === old; turn++)
      await new Promise((resolve) => setImmediate(resolve));
    if (fault === 'crash') await cluster.crash('c');
    else cluster.isolate('c');
    expect((await restarted).status().state).toBe('starting');
  });

  test('restarting a running peer releases its locks', async () => {
    const { peers, restart } = await started();
    await createLocks(peers[0]).mutex('m').acquire();
    expect(
      await createLocks(await restart('a'))
        .mutex('m')
        .tryAcquire(),
    ).toBeDefined();
  });

  test('the others run a job for a day while one peer is isolated', async () => {
    const { peers, isolate, advance } = await started();
    const ran: string[] = [];
    for (const peer of peers)
      await createCron(peer).schedule('j', '30 * * * *', () => void ran.push(peer.name), { tz: 'UTC' });
    isolate('a');
    await advance(dayMs);
    expect([ran.length, ran.includes('a')]).toEqual([24, false]);
  });

  test('close needs no quorum, and refuses later calls', async () => {
    const { peers, crash, close, advance } = await started();
    await createLocks(peers[0]).mutex('m').acquire();
    await crash('b');
    await crash('c');
    await close();
    expect(peers.map((peer) => peer.status().state)).toEqual(['closed', 'closed', 'closed']);
    await expect(advance(1)).rejects.toMatchObject({ code: 'ERR_CLOSED' });
  });
});

test('errors for invalid input name the argument', async () => {
  const refused = (argument: string) => ({ code: 'ERR_INVALID_ARGUMENT', argument });
  for (const size of [0, 10, 1.5, '3'])
    await expect(createTestCluster({ size } as never)).rejects.toMatchObject(refused('size'));
  for (const now of [NaN, new Date(NaN), null, '2030'])
    await expect(createTestCluster({ now } as never)).rejects.toMatchObject(refused('now'));
  await expect(createTestCluster({ sice: 3 } as never)).rejects.toMatchObject(refused('sice'));
  const { advance, crash, isolate } = await started();
  for (const ms of [-1, Infinity, undefined]) await expect(advance(ms as never)).rejects.toMatchObject(refused('ms'));
  await expect(crash('z')).rejects.toMatchObject(refused('name'));
  expect(() => isolate('z')).toThrow('must be one of a, b, c');
});

test('contending loops of updates all make progress', async () => {
  const { peers } = await started();
  const counts = [0, 0, 0];
  await Promise.all(
    peers.map(async (peer, at) => {
      for (; counts.some((count) => count < 5); counts[at]!++)
        await peer.update('n', (n) => String(Number(n ?? 0) + 1));
    }),
  );
  expect((await peers[0].get('n'))?.value).toBe(String(counts.reduce((sum, count) => sum + count)));
});

describe('beside an endless loop of writes', () => {
  async function whileWriting(kv: Kv, run: () => Promise<unknown>): Promise<void> {
    const stop = new AbortController();
    const writing = (async () => {
      while (!stop.signal.aborted) await kv.add('n', 1);
    })();
    await run().finally(() => stop.abort());
    await writing;
  }

  test('a lock times out, and then time stands still again', async () => {
    const { peers, now } = await started();
    await createLocks(peers[0]).mutex('m').acquire();
    await whileWriting(peers[0], async () => {
      const waiting = createLocks(peers[1]).mutex('m').acquire({ timeoutMs: 100 });
      await expect(waiting).rejects.toMatchObject({ code: 'ERR_TIMEOUT' });
    });
    const stoppedMs = now();
    for (let i = 0; i < 20; i++) await peers[0].add('n', 1);
    expect(now()).toBe(stoppedMs);
  });

  test('a write on an isolated peer times out', async () => {
    const cluster = await started();
    const [leader, follower] = byRole(cluster);
    cluster.isolate(follower.name);
    await whileWriting(leader, () => expect(follower.put('k', 'v', { timeoutMs: 200 })).rejects.toThrow());
  });

  test('an update that always loses uses up its attempts', async () => {
    const [leader, follower] = byRole(await started());
    await whileWriting(leader, async () => {
      const updating = follower.update('n', () => '0', { maxAttempts: 6 });
      await expect(updating).rejects.toMatchObject({ code: 'ERR_CONFLICT' });
    });
  });
});

describe('runWhileLeader ends without advance', () => {
  test('after a retry', async () => {
    const election = createElections((await started()).peers[0]).election('e');
    let runs = 0;
    const work = () => (++runs === 1 ? Promise.reject(new Error('first')) : runs);
    expect(await election.runWhileLeader(work, { onError: 'retry' })).toBe(2);
  });

  test('after drainMs', async () => {
    const election = createElections((await started()).peers[0]).election('e');
    const stop = new AbortController();
    const work = () => new Promise<never>(() => stop.abort());
    await expect(election.runWhileLeader(work, { signal: stop.signal, drainMs: 50 })).resolves.toBeUndefined();
  });
});

test('a lease that another peer revoked is lost at its next renewal, also in a long advance', async () => {
  const { peers, now, advance } = await started();
  const lease = await peers[0].lease({ ttlMs: 10_000 });
  let lostMs = Infinity;
  lease.signal.addEventListener('abort', () => (lostMs = now() - midnight));
  await (await peers[1].attachLease(lease.id, { keepAlive: false })).revoke();
  await advance(hourMs);
  expect(lostMs).toBeLessThan(5_000);
});

test.each([1, 3])('ttl() counts the time before all of %i peers crashed', async (size) => {
  const { peers, advance, crash, restart, close } = await createTestCluster({ size });
  onTestFinished(close);
  await peers[0].put('k', 'v', { ttlMs: 10 * minuteMs });
  await advance(8 * minuteMs);
  const names = peers.map(({ name }) => name);
  for (const name of names) await crash(name);
  for (const name of names) await restart(name);
  for (const peer of peers) expect(await peer.ttl('k')).toBeLessThan(3 * minuteMs);
});
