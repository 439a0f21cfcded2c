import { setImmediate as turn } from 'node:timers/promises';
import { createRegistry, random } from '@coterie/recipes';
import { describe, expect, test } from 'vitest';
import { during, payment, picked, register, registryOf, setUp, ttlMs } from './scene.js';

/** By the numbers of TRAPS.md. */
describe('traps of registries', () => {
  test('41: an instance that left during a partition is removed, although its deletion was compacted', async () => {
    const { world, a, b, c, service } = await setUp();
    const leaving = await register(a, 'a');
    await register(b, 'b');
    await world.settle();
    c.cut = true;
    await register(b, 'c');
    await leaving.close();
    const { revision } = await b.kv.put('other', 'x');
    await b.kv.compact(revision);
    c.cut = false;
    await world.pass(5_000);
    expect(service.instances.map(({ id }) => id)).toEqual(['b', 'c']);
  });

  test('42: coalesced watch events lead to the same state', async () => {
    const { world, a, b, c, service } = await setUp();
    c.watchesMerge = true;
    const [first, second] = [await register(a, 'a'), await register(a, 'b')];
    await world.settle();
    c.cut = true;
    await first.setStatus('maintenance');
    await first.setStatus('passing');
    await first.close();
    await register(b, 'a', { port: 81 });
    await second.setStatus('maintenance');
    let gone = false;
    const drained = second.drain().then(() => (gone = true));
    await world.pass(1_000);
    expect(gone).toBe(false);
    c.cut = false;
    await during(world, drained);
    await world.settle();
    expect(service.instances.map(({ id, port, status }) => [id, port, status])).toEqual([['a', 81, 'passing']]);
  });

  test('43: no change is lost between the initial list and the watch', async () => {
    const { world, a } = await setUp();
    const registration = await register(a, 'a');
    // A change at each moment of a beginning, and of a reader that is busy with what it was given.
    for (let turns = 0; turns < 20; turns++) {
      const late = registryOf(a).service('pay');
      const seen: unknown[] = [];
      const reading = (async () => {
        for await (const [instance] of late.watch()) {
          seen.push(instance?.status);
          await turn();
          await turn();
        }
      })();
      for (let i = 0; i < turns; i++) await turn();
      const status = turns % 2 === 0 ? 'maintenance' : 'passing';
      await registration.setStatus(status);
      await world.settle();
      expect([seen.at(-1), late.instances[0]?.status]).toEqual([status, status]);
      await late.close();
      await reading;
    }
  });

  test('44: a check or a balancer that throws is logged once, and calls still succeed', async () => {
    const { world, a, c } = await setUp();
    const told: string[] = [];
    const tell = (_: unknown, what: string) => told.push(what);
    const logger = { debug: tell, info: tell, warn: tell, error: tell };
    let asked = 0;
    const fn = () => {
      asked++;
      throw new Error('broken');
    };
    const of = ({ kv, clock }: typeof a) => createRegistry(kv, { clock, ttlMs, logger });
    await of(a).register(payment('a', { checks: [{ type: 'fn', fn, intervalMs: 1_000 }] }));
    await of(a).register(payment('b', { checks: [{ type: 'fn', fn: () => true }] }));
    const ended = () => {
      throw new Error('broken');
    };
    const service = of(c).service('pay', { balancer: { ...random(), ended } });
    await world.pass(10_000);
    expect(asked).toBeLessThanOrEqual(11);
    expect(told).toEqual([expect.stringContaining("'a' of 'pay' has a critical fn check")]);
    let times = 0;
    expect(await service.call(({ id }) => `${id}${++times}`, { idempotent: true })).toBe('b1');
    expect(told.at(-1)).toBe("the balancer of the service 'pay' failed");
  });

  test('46: when many instances expire together, panic mode still picks them and sets the panic flag', async () => {
    const { world, a, service } = await setUp();
    for (const id of ['1', '2', '3', '4']) await register(a, id);
    await world.settle();
    a.blocked = a.cut = true;
    await world.pass(ttlMs + 1_000);
    expect(service.instances).toEqual([]);
    expect(picked(service)).toEqual(['1', '2', '3', '4']);
    expect(service.pick().panic).toBe(true);
  });

  test('47: panic mode ends after a minute, and instances that deregister do not trigger it', async () => {
    const { world, a, b, service } = await setUp();
    const leaving = await Promise.all(['1', '2', '3', '4', '5'].map((id) => register(a, id)));
    await register(b, 'b');
    await world.settle();
    for (const registration of leaving) await registration.close();
    await world.settle();
    expect(picked(service)).toEqual(['b']);
    await Promise.all(['6', '7', '8'].map((id) => register(a, id, { checks: [{ type: 'ttl', ttlMs: 100 }] })));
    await world.pass(200);
    expect(picked(service, 200)).toEqual(['6', '7', '8', 'b']);
    await world.pass(60_000);
    expect(picked(service)).toEqual(['b']);
    expect(service.pick().panic).toBe(false);
  });

  test('48, 49: a partitioned reader reports staleMs, and refuses to pick beyond maxStaleMs', async () => {
    const { world, a, c, service } = await setUp();
    const strict = registryOf(c).service('pay', { maxStaleMs: 15_000 });
    await register(a, 'a');
    await world.pass(5_000);
    expect(service.staleMs).toBeLessThan(5_000);
    c.cut = true;
    await world.pass(11_000);
    expect(service.staleMs).toBeGreaterThan(10_000);
    expect(picked(strict)).toEqual(['a']);
    await world.pass(5_000);
    expect(picked(service)).toEqual(['a']);
    expect(() => strict.pick()).toThrow(expect.objectContaining({ code: 'ERR_NO_INSTANCE' }));
    c.cut = false;
    await world.pass(5_000);
    expect(picked(strict)).toEqual(['a']);
  });

  test('50: an instance whose session was lost is registered again', async () => {
    const { world, a, service } = await setUp();
    const registration = await register(a, 'a');
    a.cut = true;
    await world.pass(2 * ttlMs);
    expect(service.instances).toEqual([]);
    a.cut = false;
    await world.pass(3_000);
    expect(picked(service)).toEqual(['a']);
    await registration.close();
    await world.settle();
    expect(service.instances).toEqual([]);
  });

  test('51: a drain ends only after every reader has acknowledged it', async () => {
    const { world, a, c, service } = await setUp();
    const registration = await register(a, 'a');
    await register(a, 'b');
    await world.settle();
    expect(picked(service)).toEqual(['a', 'b']);
    c.cut = true;
    let gone = false;
    const drained = registration.drain().then(() => (gone = true));
    await world.pass(3_000);
    expect({ gone, status: registration.status }).toEqual({ gone: false, status: 'draining' });
    c.cut = false;
    await during(world, drained);
    expect(picked(service)).toEqual(['b']);
    await world.settle();
    expect((await world.keys()).filter((key) => key.includes('leaving'))).toEqual([]);
  });

  test('51: a drain stops waiting for a crashed reader, but still waits for graceMs', async () => {
    const { world, a, b, c } = await setUp();
    const other = registryOf(b).service('pay');
    await other.ready();
    const registration = await register(a, 'a');
    await world.settle();
    c.blocked = c.cut = true;
    let gone = false;
    const drained = registration.drain({ graceMs: 2_000 }).then(() => (gone = true));
    await world.pass(ttlMs + 1_000);
    expect(gone).toBe(false);
    await during(world, drained);
    expect(other.instances).toEqual([]);
  });
});
