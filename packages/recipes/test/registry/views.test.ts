import { createKv } from '@coterie/kv';
import { describe, expect, test } from 'vitest';
import { failure, World } from '../world.js';
import { during, picked, register, registryOf, setUp, ttlMs } from './scene.js';

describe("a process's view of a service", () => {
  test('is sorted by id, whatever the order of registration', async () => {
    const { world, a, b, service } = await setUp();
    await register(a, 'm');
    await register(b, 'a');
    await register(a, 'z');
    await register(b, 'k');
    await world.settle();
    expect(service.instances.map(({ id }) => id)).toEqual(['a', 'k', 'm', 'z']);
    const late = registryOf(world.process('d')).service('pay');
    await late.ready();
    expect(late.instances).toEqual(service.instances);
  });

  test('is not ready until the process has reached the cluster, as its replica may be stale', async () => {
    const world = new World();
    const c = world.process('c');
    c.cut = true;
    const service = registryOf(c).service('pay');
    expect(service.staleMs).toBe(Infinity);
    const early = failure(service.ready({ timeoutMs: 500 }));
    await world.pass(1_000);
    expect(await early).toMatchObject({ code: 'ERR_TIMEOUT' });
    c.cut = false;
    await service.ready();
    expect(service.staleMs).toBeLessThan(ttlMs);
  });

  test('does not pick an expired instance in panic mode if it was in maintenance', async () => {
    const { world, a, b, service } = await setUp();
    const resting = await Promise.all(['a1', 'a2', 'a3'].map((id) => register(a, id)));
    await resting[0]!.setStatus('maintenance');
    await register(b, 'b');
    await world.settle();
    a.blocked = a.cut = true;
    await world.pass(ttlMs + 1_000);
    using pick = service.pick();
    expect(pick.panic).toBe(true);
    pick.done({ ok: true });
    expect(picked(service, 200)).toEqual(['a2', 'a3', 'b']);
  });

  test('leaves no reader key to block a drain if it is closed while it starts', async () => {
    const { world, a, c, service } = await setUp();
    await service.close();
    const registration = await register(a, 'a');
    for (let turns = 0; turns < 12; turns++) {
      c.nextAnswerTurns = turns;
      const other = registryOf(c).service('pay');
      for (let turn = 0; turn < turns; turn++) await new Promise(setImmediate);
      await other.close();
      await world.pass(500);
      expect((await world.keys()).filter((key) => key.includes('readers'))).toEqual([]);
    }
    await during(world, registration.drain());
  });

  test('is not ready while this process is partitioned for longer than its session TTL', async () => {
    const { world, a, b, c, service } = await setUp();
    const leaving = await register(a, 'a');
    await register(b, 'b');
    await world.settle();
    c.cut = true;
    await during(world, leaving.drain());
    const late = registryOf(c).service('pay');
    const other = registryOf(c).service('other');
    const early = [service, late, other].map((each) => failure(each.ready({ timeoutMs: 500 })));
    await world.pass(1_000);
    for (const error of await Promise.all(early)) expect(error).toMatchObject({ code: 'ERR_TIMEOUT' });
    const ready = Promise.all([service, late, other].map((each) => each.ready()));
    c.cut = false;
    await during(world, ready);
    expect([picked(service), picked(late)]).toEqual([['b'], ['b']]);
  });

  test('is not ready after a process pause until it has caught up', async () => {
    const { world, a, b, c, service } = await setUp();
    const leaving = await register(a, 'a');
    await register(b, 'b');
    await world.settle();
    c.blocked = c.cut = true;
    await during(world, leaving.drain());
    await world.pass(ttlMs);
    c.blocked = c.cut = false;
    await during(world, service.ready());
    expect(picked(service)).toEqual(['b']);
  });

  test('is not stale between session renewals in a healthy cluster', async () => {
    const { world, a, c } = await setUp();
    const strict = registryOf(c).service('pay', { maxStaleMs: 0 });
    await register(a, 'a');
    await strict.ready();
    for (let passedMs = 0; passedMs < 2 * ttlMs; passedMs += 500) {
      await world.pass(500);
      expect([strict.staleMs, picked(strict, 1)]).toEqual([0, ['a']]);
    }
    c.cut = true;
    await world.pass(ttlMs / 2 + 500);
    expect(strict.staleMs).toBeGreaterThan(ttlMs / 2);
    expect(() => strict.pick()).toThrow(expect.objectContaining({ code: 'ERR_NO_INSTANCE' }));
  });

  test.each(['store', 'service'])('ends pending waits and watches when its %s closes', async (what) => {
    const world = new World();
    const c = world.process('c');
    await register(c, 'c');
    c.cut = true;
    const [service] = [registryOf(c).service('pay'), registryOf(c).service('pay')];
    const waiting = failure(service.ready());
    const watch = service.watch();
    const next = watch.next();
    await world.pass(500);
    const closed = what === 'store' ? c.close() : service.close();
    await world.pass(500);
    c.cut = false;
    await during(world, closed);
    expect(await during(world, waiting)).toMatchObject({ code: 'ERR_CLOSED' });
    expect(await during(world, next)).toEqual({ done: true, value: undefined });
  });

  test('has a reader entry of its own in each unnamed client, even with the same process id', async () => {
    const world = new World();
    const [a, b] = [world.process('a'), world.process('b')];
    // Clients are told apart by their engine.
    const unnamed = ({ clock }: typeof a) => ({ clock, kv: createKv(new Proxy(world.engine, bound), { clock }) });
    const bound: ProxyHandler<typeof world.engine> = { get: (engine, name) => Reflect.get(engine, name)?.bind(engine) };
    await Promise.all([a, b].map((each) => registryOf(unnamed(each)).service('pay').ready()));
    expect(await world.keys()).toHaveLength(2);
  });

  test('ends a pending next() of a watch at once on return()', async () => {
    const { world, service } = await setUp();
    const watch = service.watch();
    await watch.next();
    const waiting = watch.next();
    await world.settle();
    const over = { done: true, value: undefined };
    expect(await Promise.all([watch.return!(), waiting])).toEqual([over, over]);
  });
});
