import { describe, expect, test } from 'vitest';
import { picked, register, registryOf, setUp, ttlMs } from './scene.js';

const checkedBy = (fn: () => boolean) => ({ checks: [{ type: 'fn', fn, intervalMs: 100, fall: 1 } as const] });

describe('panic mode', () => {
  test('is not triggered by instances that are still starting, even after they expire', async () => {
    const { world, a, b, service } = await setUp();
    await register(b, 'old');
    for (const id of ['1', '2', '3'])
      await register(
        a,
        id,
        checkedBy(() => false),
      );
    await world.settle();
    expect([picked(service), service.pick().panic]).toEqual([['old'], false]);
    a.blocked = a.cut = true;
    await world.pass(ttlMs + 1_000);
    expect([picked(service), service.pick().panic]).toEqual([['old'], false]);
  });

  test('does not pick an expired instance again after a failure, while a healthy one is listed', async () => {
    const { world, a, b, service } = await setUp();
    const live = await register(b, 'live');
    for (const id of ['1', '2', '3', '4', 'partitioned']) await register(a, id);
    a.kill();
    await world.pass(ttlMs + 1_000, 500);
    const dead: string[] = [];
    for (let n = 0; n < 200; n++) {
      const pick = service.pick();
      const ok = pick.instance.id.length > 1;
      if (!ok) dead.push(pick.instance.id);
      pick.done({ ok });
    }
    expect(dead.sort()).toEqual(['1', '2', '3', '4']);
    await live.close();
    await world.settle();
    expect(picked(service, 500)).toHaveLength(5);
  });

  test('picks only instances that have passed, also in a process that starts later', async () => {
    const { world, a, b, service } = await setUp();
    let healthy = true;
    for (const id of ['1', '2', '3', 'replaced'])
      await register(
        a,
        id,
        checkedBy(() => healthy),
      );
    await world.settle();
    healthy = false;
    const starting = await register(
      b,
      'replaced',
      checkedBy(() => false),
    );
    await starting.setStatus('maintenance');
    await starting.setStatus('passing');
    await world.pass(200);
    const late = registryOf(b).service('pay');
    await late.ready();
    for (const each of [service, late]) expect([picked(each, 200), each.pick().panic]).toEqual([['1', '2', '3'], true]);
  });
});
