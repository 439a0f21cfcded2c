import { createRegistry } from '@coterie/recipes';
import { describe, expect, test } from 'vitest';
import { during, payment, picked, register, registryOf, setUp, ttlMs } from './scene.js';

const instanceKey = '~recipes/service/pay/a';
const leavingKey = '~recipes/service-leaving/pay/a';
const readers = { prefix: '~recipes/service-readers/' };
const everything = { prefix: '~' };

describe('registry keys that are deleted from outside', () => {
  test.each([
    ['everything', everything],
    ['the instance', instanceKey],
    ['the readers', readers],
  ])('come back after deleting %s, every time', async (_, range) => {
    const { world, a, b, service } = await setUp();
    const registration = await register(a, 'a');
    await registration.setStatus('maintenance');
    await world.settle();
    const [keys, instances] = [await world.keys(), service.instances];
    for (let n = 0; n < 3; n++) {
      await b.kv.delete(range as never);
      await world.settle();
      expect([await world.keys(), service.instances, service.staleMs]).toEqual([keys, instances, 0]);
    }
    const writes = a.writes;
    await world.pass(1_000);
    expect(a.writes).toBe(writes);
    await Promise.all([service.ready(), registration.close()]);
    await service.close();
    await world.pass(100);
    expect(await world.keys()).toEqual([]);
  });

  test('are logged once', async () => {
    const { world, a, b } = await setUp();
    const messages: unknown[] = [];
    const log = (_: unknown, message?: string) => messages.push(message);
    const logger = { debug: log, info: log, warn: log, error: log };
    await createRegistry(a.kv, { clock: a.clock, logger }).register(payment('a'));
    await b.kv.delete(instanceKey);
    await world.pass(100);
    expect(messages).toEqual(["instance 'a' of 'pay' was registered again"]);
  });

  test('come back when the watches were broken at the time', async () => {
    const { world, a, b, c, service } = await setUp();
    await register(a, 'a');
    await world.settle();
    const keys = await world.keys();
    [a.watchesBreak, c.watchesBreak] = [1, 2];
    await b.kv.delete(everything);
    await world.pass(500);
    expect([await world.keys(), picked(service)]).toEqual([keys, ['a']]);
  });

  test('come back when the deletion overtakes the answer to a write', async () => {
    const { world, a, b, service } = await setUp();
    const registration = await register(a, 'a');
    a.nextAnswerTurns = 30;
    const written = registration.setStatus('maintenance');
    await world.settle();
    await b.kv.delete(instanceKey);
    await written;
    await world.settle();
    expect(service.instances).toMatchObject([{ id: 'a', status: 'maintenance' }]);
  });

  test('still make a later drain wait for every reader', async () => {
    const { world, a, b, c } = await setUp();
    const registration = await register(a, 'a');
    await b.kv.delete(everything);
    await world.settle();
    c.cut = true;
    let drained = false;
    const draining = registration.drain().then(() => (drained = true));
    await world.pass(1_000);
    expect(drained).toBe(false);
    c.cut = false;
    await during(world, draining);
  });

  test.each([instanceKey, leavingKey])('come back during a drain, and go when it ends: %s', async (key) => {
    const { world, a, b, service } = await setUp();
    const draining = (await register(a, 'a')).drain({ graceMs: 1_000 });
    await world.settle();
    await b.kv.delete(key);
    await world.settle();
    expect(await world.keys()).toEqual(expect.arrayContaining([instanceKey, leavingKey]));
    expect(service.instances).toMatchObject([{ status: 'draining' }]);
    await during(world, draining);
    expect(await world.keys()).toEqual([expect.stringContaining('readers')]);
  });
});

describe('a registration with a successor', () => {
  test('does not register again when it learns late that a successor registered and closed', async () => {
    const { world, a, b, service } = await setUp();
    const old = await register(a, 'a');
    await world.settle();
    a.cut = true;
    await (await register(b, 'a')).close();
    a.cut = false;
    await world.pass(500);
    expect([old.status, service.instances]).toEqual(['replaced', []]);
  });

  test('does not overwrite one that registered after the deletion', async () => {
    const { world, a, b, service } = await setUp();
    const old = await register(a, 'a', { port: 1 });
    await world.settle();
    a.cut = true;
    await b.kv.delete(instanceKey);
    await register(b, 'a', { port: 2 });
    a.cut = false;
    await world.pass(500);
    expect([old.status, service.instances]).toMatchObject(['replaced', [{ port: 2 }]]);
  });

  test('finishes its drain, and leaves the restoring to the successor', async () => {
    const { world, a, b, c, service } = await setUp();
    let drained = false;
    const draining = (await register(a, 'a', { port: 1 })).drain({ graceMs: 1_000 }).then(() => (drained = true));
    await world.settle();
    await register(b, 'a', { port: 2 });
    await c.kv.delete(instanceKey);
    await world.pass(500);
    expect(drained).toBe(false);
    await during(world, draining);
    expect(service.instances).toMatchObject([{ port: 2, status: 'passing' }]);
    expect(await world.keys()).not.toContain(leavingKey);
  });

  test('is not confused with its own write whose answer was lost', async () => {
    const { world, a, service } = await setUp();
    const registration = await register(a, 'a');
    a.blocked = true;
    await world.pass(2 * ttlMs);
    // Whichever write registers the instance under the new session loses its answer.
    a.fates.push('answered', 'answer-lost', 'answer-lost', 'answer-lost');
    a.blocked = false;
    await world.pass(3_000);
    expect([registration.status, picked(service)]).toEqual(['passing', ['a']]);
  });
});

test('a registry on each of many namespaces leaves no watch, timer or key behind', async () => {
  const { world, a } = await setUp();
  const watch = world.engine.watch.bind(world.engine);
  const open = new Set<unknown>();
  world.engine.watch = (request) => {
    const stream = watch(request);
    open.add(stream);
    const close = () => {
      open.delete(stream);
      stream.close();
    };
    return { next: () => stream.next(), close };
  };
  const use = async (user: number) => {
    const registry = registryOf({ clock: a.clock, kv: a.kv.namespace(`users/${user}/`) });
    const registration = await registry.register(payment('a', { checks: [{ type: 'fn', fn: () => true }] }));
    await using service = registry.service('pay');
    await service.ready();
    await registration.drain({ graceMs: 0, awaitPeers: true });
  };
  await during(world, use(0));
  const timers = a.clock.timers.size;
  await during(world, Promise.all(Array.from({ length: 20 }, (_, user) => use(user))));
  await world.pass(100);
  const { entries } = await a.kv.range({ prefix: 'users/' });
  expect([open.size, a.clock.timers.size, entries]).toEqual([0, timers, []]);
});

test('a status that was stored without an answer is corrected when the status changes back', async () => {
  const { world, a, service } = await setUp();
  const registration = await register(a, 'a');
  a.fates.push('answer-lost');
  const maintenance = registration.setStatus('maintenance');
  await world.settle();
  await during(world, Promise.all([maintenance, registration.setStatus('passing')]));
  expect(service.instances).toMatchObject([{ status: 'passing' }]);
});
