import { createRegistry, roundRobin, type Service } from '@coterie/recipes';
import { describe, expect, test } from 'vitest';
import { failure } from '../world.js';
import { during, payment, picked, register, registryOf, setUp, ttlMs } from './scene.js';

describe('the registry', () => {
  test('lists an instance with its registered fields, and removes it on close', async () => {
    const { world, a, service } = await setUp();
    const registration = await register(a, 'a/1', {
      address: '::1',
      port: 8080,
      protocol: 'https',
      zone: 'north',
      version: '2.1',
      weight: 3,
      meta: { cpu: 4 },
    });
    await world.settle();
    expect(registration).toMatchObject({ id: 'a/1', status: 'passing' });
    expect(service.instances).toEqual([
      {
        id: 'a/1',
        name: 'pay',
        address: '::1',
        port: 8080,
        url: 'https://[::1]:8080',
        zone: 'north',
        version: '2.1',
        weight: 3,
        status: 'passing',
        meta: { cpu: 4 },
      },
    ]);
    expect(service.pick().instance.id).toBe('a/1');
    await registration.close();
    await world.settle();
    expect(service.instances).toEqual([]);
    expect(() => service.pick()).toThrow(expect.objectContaining({ code: 'ERR_NO_INSTANCE', retryable: true }));
    await service.close();
    await world.settle();
    expect(await world.keys()).toEqual([]);
  });

  test('keeps one reader key for a process that reopens a service after a failed cleanup', async () => {
    const { world, c, service } = await setUp();
    await world.settle();
    c.fates.push('lost');
    await service.close();
    await registryOf(c).service('pay').ready();
    await world.pass(1_000);
    expect((await world.keys()).filter((key) => key.includes('readers')).length).toBe(1);
  });

  test('generates missing ids, and keeps the services `pay` and `pay2` separate', async () => {
    const { world, a, service } = await setUp();
    const [first, second] = await Promise.all(
      [1, 2].map((port) => registryOf(a).register({ name: 'pay', address: 'h', port })),
    );
    await registryOf(a).register({ name: 'pay2', address: 'h', port: 3 });
    await world.settle();
    expect(service.instances.map(({ id }) => id).sort()).toEqual([first!.id, second!.id].sort());
  });

  test('removes only the instances of a crashed process', async () => {
    const { world, a, b, service } = await setUp();
    await register(a, 'a');
    await register(b, 'b');
    await world.settle();
    expect(picked(service)).toEqual(['a', 'b']);
    a.blocked = a.cut = true;
    await world.pass(ttlMs + 1_000);
    expect(picked(service)).toEqual(['b']);
  });

  test('picks an instance with weight 0 only if there is no other', async () => {
    const { world, a, c } = await setUp();
    const service = registryOf(c).service('pay', { balancer: roundRobin() });
    await register(a, 'spare', { weight: 0 });
    const main = await register(a, 'main');
    await world.settle();
    expect(picked(service)).toEqual(['main']);
    await main.close();
    await world.settle();
    expect(picked(service)).toEqual(['spare']);
  });

  test('does not pick an instance in maintenance until it is passing again', async () => {
    const { world, a, service } = await setUp();
    const registration = await register(a, 'a');
    await registration.setStatus('maintenance');
    await world.settle();
    expect(service.instances[0]?.status).toBe('maintenance');
    expect(() => service.pick()).toThrow(expect.objectContaining({ code: 'ERR_NO_INSTANCE' }));
    await registration.setStatus('passing');
    await world.settle();
    expect(picked(service)).toEqual(['a']);
  });

  test('lets a new registration take over an id, which the old one can then neither update nor delete', async () => {
    const { world, a, b, service } = await setUp();
    const old = await register(a, 'x', { port: 1 });
    await register(b, 'x', { port: 2 });
    expect(await failure(old.setStatus('maintenance'))).toMatchObject({ code: 'ERR_CONFLICT' });
    await old.close();
    await world.settle();
    expect(service.instances.map(({ port }) => port)).toEqual([2]);
  });

  test.each(['another', 'the same'])('marks an instance as replaced by %s process, and logs it once', async (where) => {
    const { world, a, b, service } = await setUp();
    const told: string[] = [];
    const tell = (_: unknown, what: string) => told.push(what);
    const logger = { debug: tell, info: tell, warn: tell, error: tell };
    const old = await createRegistry(a.kv, { clock: a.clock, ttlMs, logger }).register(payment('x', { port: 1 }));
    a.cut = true;
    await world.pass(ttlMs + 1_000);
    a.cut = false;
    await world.pass(5_000);
    expect([old.status, told]).toEqual(['passing', []]);
    const next = await register(where === 'another' ? b : a, 'x', { port: 2 });
    await world.settle();
    expect([old.status, told]).toEqual(['replaced', [expect.stringContaining("'x' of 'pay'")]]);
    await next.close();
    for (const late of [old.setStatus('passing'), old.drain()])
      expect(await failure(late)).toMatchObject({ code: 'ERR_CONFLICT' });
    await old.close();
    await world.pass(5_000);
    expect([old.status, service.instances, told.length]).toEqual(['replaced', [], 1]);
  });

  test('lets a registration take over an id within one process, and keeps namespaces separate', async () => {
    const { world, a, service } = await setUp();
    const old = await register(a, 'x', { port: 1 });
    const [beaten, second] = await Promise.all([2, 3].map((port) => register(a, 'x', { port })));
    expect([beaten!.status, second!.status]).toEqual(['replaced', 'passing']);
    expect(await failure(old.setStatus('maintenance'))).toMatchObject({ code: 'ERR_CONFLICT' });
    await old.close();
    const view = createRegistry(a.kv.namespace('view/'), { clock: a.clock, ttlMs });
    const inView = view.service('pay');
    await view.register(payment('x', { port: 4 }));
    const portsOf = (each: Service) => each.instances.map(({ port }) => port);
    for (const lost of [false, true]) {
      a.cut = lost;
      await world.pass(2 * ttlMs);
      a.cut = false;
      await world.pass(5_000);
      expect([portsOf(service), portsOf(inView)]).toEqual([[3], [4]]);
    }
    await second!.close();
    await world.settle();
    expect([portsOf(service), portsOf(inView)]).toEqual([[], [4]]);
  });

  test('gives a slow reader only the latest instances', async () => {
    const { world, a, service } = await setUp();
    const ending = new AbortController();
    const watch = service.watch({ signal: ending.signal });
    expect((await watch.next()).value).toEqual([]);
    for (const id of ['1', '2', '3']) await register(a, id);
    await world.settle();
    expect(((await watch.next()).value as readonly object[]).length).toBe(3);
    ending.abort();
    expect(await watch.next()).toEqual({ done: true, value: undefined });
  });

  test('ends the watches of a closed service handle, but not those of other handles', async () => {
    const { world, a, c, service } = await setUp();
    const [closing, staying] = [registryOf(c).service('pay'), service].map((each) => ({ each, watch: each.watch() }));
    await Promise.all([closing!.watch.next(), staying!.watch.next()]);
    const [ended, next] = [closing!.watch.next(), staying!.watch.next()];
    await closing!.each.close();
    expect(await ended).toEqual({ done: true, value: undefined });
    await register(a, 'a');
    await world.settle();
    expect((await next).value).toMatchObject([{ id: 'a' }]);
  });

  test('closes its registrations and services when the store closes', async () => {
    const { world, a, c, service } = await setUp();
    const registration = await register(a, 'a');
    await a.close();
    await world.settle();
    expect(service.instances).toEqual([]);
    expect(await failure(registration.setStatus('passing'))).toMatchObject({ code: 'ERR_CLOSED' });
    await c.close();
    await world.settle();
    expect(() => service.pick()).toThrow(expect.objectContaining({ code: 'ERR_CLOSED' }));
    expect(await world.keys()).toEqual([]);
  });

  test('sets the status from health checks, and ignores a single failure', async () => {
    const { world, a, service } = await setUp();
    let answer: unknown = true;
    const check = { type: 'fn', fn: () => answer, intervalMs: 1_000, rise: 2, fall: 3 } as const;
    const registration = await register(a, 'a', { checks: [check] });
    await world.settle();
    expect(registration.status).toBe('passing');
    answer = false;
    await world.pass(1_500);
    answer = true;
    await world.pass(1_000);
    expect(registration.status).toBe('passing');
    answer = false;
    await world.pass(4_000);
    expect(service.instances[0]?.status).toBe('critical');
    expect(() => service.pick()).toThrow(expect.objectContaining({ code: 'ERR_NO_INSTANCE' }));
    answer = 'warning';
    await world.pass(3_000);
    expect(service.pick().instance).toMatchObject({ status: 'warning', weight: 0.5 });
  });

  test.each([false, 'critical'])('marks an instance critical if its check returns %j', async (answer) => {
    const { world, a } = await setUp();
    const registration = await register(a, 'a', { checks: [{ type: 'fn', fn: () => answer }] });
    await world.settle();
    expect(registration.status).toBe('critical');
  });

  test('fails a check that hangs, and a ttl check that gets no heartbeat', async () => {
    const { world, a } = await setUp();
    const hangs = await register(a, 'a', { checks: [{ type: 'fn', fn: () => new Promise(() => undefined) }] });
    await world.pass(2_000);
    expect(hangs.status).toBe('critical');
    const silent = await register(a, 'b', { checks: [{ type: 'ttl', ttlMs: 5_000 }] });
    expect(silent.status).toBe('passing');
    await world.pass(4_000);
    await silent.setStatus('passing');
    await world.pass(4_000);
    expect(silent.status).toBe('passing');
    await world.pass(1_500);
    expect(silent.status).toBe('critical');
    await silent.setStatus('passing');
    expect(silent.status).toBe('passing');
  });

  test("ramps up a new instance's weight over slowStartMs, except for readers that start later", async () => {
    const { world, a, b, service } = await setUp();
    await register(a, 'a', { slowStartMs: 10_000 });
    await world.settle();
    expect(service.pick().instance.weight).toBeCloseTo(0.1);
    await world.pass(5_000);
    expect(service.pick().instance.weight).toBeCloseTo(0.6);
    const late = registryOf(b).service('pay');
    await late.ready();
    expect(late.pick().instance.weight).toBe(1);
    await world.pass(6_000);
    expect(service.pick().instance.weight).toBe(1);
  });

  test('resets ejection and slow start when a new process takes over an id', async () => {
    const { world, a, b, service } = await setUp();
    await register(a, 'x', { slowStartMs: 10_000 });
    await register(a, 'y');
    await world.pass(11_000);
    for (let n = 0; n < 40; n++) {
      const pick = service.pick();
      pick.done({ ok: pick.instance.id !== 'x' });
    }
    expect(picked(service)).toEqual(['y']);
    // Its process is lost, and found again: it is the same.
    a.cut = true;
    await world.pass(ttlMs + 1_000);
    a.cut = false;
    await world.pass(5_000);
    expect(service.instances.map(({ id }) => id)).toEqual(['x', 'y']);
    for (let n = 0; n < 40; n++) {
      const pick = service.pick();
      pick.done({ ok: pick.instance.id !== 'x' });
    }
    expect(picked(service)).toEqual(['y']);
    await register(b, 'x', { slowStartMs: 10_000 });
    await world.settle();
    expect(picked(service, 400)).toEqual(['x', 'y']);
    expect(service.pick({ exclude: ['y'] }).instance.weight).toBeCloseTo(0.1);
  });

  test('times out a registration during a partition, and leaves no instance', async () => {
    const { world, a, service } = await setUp();
    a.cut = true;
    const error = await failure(during(world, registryOf(a).register(payment('a'), { timeoutMs: 1_000 })));
    expect(error.code).toBe('ERR_TIMEOUT');
    a.cut = false;
    await world.pass(1_000);
    expect(service.instances).toEqual([]);
  });
});
