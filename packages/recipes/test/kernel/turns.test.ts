import { CoterieError } from '@coterie/errors';
import { createLocks } from '@coterie/recipes';
import { describe, expect, test, vi } from 'vitest';
import { publish, scene } from '../config/scene.js';
import { failure, threeProcesses } from '../world.js';

const increment = (n: string | undefined) => `${Number(n ?? 0) + 1}`;

describe('updates of one key in one process', () => {
  test('need one write each, through any view', async () => {
    const { a } = threeProcesses();
    const lock = await createLocks(a.kv, { clock: a.clock }).mutex('m').acquire();
    const before = a.writes;
    const three = () => [
      a.kv.update('p/n', increment),
      a.kv.namespace('p/').update('n', increment),
      lock.kv.update('p/n', increment),
    ];
    await Promise.all(Array.from({ length: 30 }, three).flat());
    expect([(await a.kv.get('p/n'))?.value, a.writes - before]).toEqual(['90', 90]);
  });

  test('wait under their own signal and timeout, and do not delay other keys', async () => {
    const { world, a } = threeProcesses();
    const stop = new AbortController();
    a.cut = true;
    const first = a.kv.update('n', increment);
    const limited = [{ timeoutMs: 100 }, { signal: stop.signal }].map((opts) =>
      failure(a.kv.update('n', increment, opts)),
    );
    const last = a.kv.update('n', increment);
    await a.kv.update('other', () => undefined);
    stop.abort();
    await world.pass(100);
    expect(await Promise.all(limited)).toMatchObject(
      ['ERR_TIMEOUT', 'ERR_ABORTED'].map((code) => ({ code, outcome: 'not-applied' })),
    );
    a.cut = false;
    expect([(await first).value, (await last).value, a.clock.timers.size]).toEqual(['1', '2', 0]);
  });

  test('fail together in an outage, although the first one still waits', async () => {
    const { world, a } = threeProcesses();
    a.cut = true;
    const first = a.kv.update('n', increment, { timeoutMs: Infinity });
    const others = [1, 2, 3].map(() => failure(a.kv.update('n', increment)));
    vi.spyOn(world.engine, 'get').mockRejectedValue(new CoterieError('ERR_NO_LEADER', { message: 'no leader' }));
    await world.pass(1_000);
    for (const error of await Promise.all(others))
      expect(error).toMatchObject({ code: 'ERR_NO_LEADER', outcome: 'not-applied' });
    a.cut = false;
    expect((await first).value).toBe('1');
  });
});

test('a configuration listener that hangs delays only itself, for 10 s', async () => {
  const { world, editor, follower } = scene();
  const client = await follower.client();
  const [hanging, other]: [unknown[], unknown[]] = [[], []];
  client.on('a', (value) => hanging.push(value) > 1 || new Promise(() => undefined));
  client.on('a', async (value) => other.push(value));
  for (const a of [1, 2, 3]) await publish(editor, { a });
  await world.pass(9_000, 1_000);
  expect([hanging, other]).toEqual([[1], [1, 2, 3]]);
  await world.pass(1_000, 1_000);
  expect(hanging).toEqual([1, 2, 3]);
});
