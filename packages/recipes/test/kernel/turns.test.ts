import { CoterieError } from '@coterie/errors';
import { createLocks } from '@coterie/recipes';
import { describe, expect, test, vi } from 'vitest';
import { publish, scene } from '../config/scene.js';
import { failure, threeProcesses } from '../world.js';

const increment = (n: string | undefined) => `${Number(n ?? 0) + 1}`;

/** Plays the steps on a counter whose reads are answered late. @returns how many functions saw too low a value */
async function staleUpdates(steps: readonly string[]): Promise<number> {
  const { world, a, b } = threeProcesses();
  const get = world.engine.get.bind(world.engine);
  const answers: (() => void)[] = [];
  world.engine.get = (...args) => get(...args).finally(() => new Promise<void>((resolve) => answers.push(resolve)));
  let [stale, pending, acknowledged, earlier] = [0, 0, 0, 0];
  const update = async (step: string, atCall: number) => {
    const fn = (text = '0') => {
      if (Number(text) < Math.max(atCall, earlier)) stale++;
      if (step === 'add with a lost answer') a.fates.push('answer-lost');
      const result = Number(text) + (step === 'look' ? 0 : 1);
      earlier = Math.max(earlier, result);
      return step === 'look' ? undefined : `${result}`;
    };
    pending++;
    await Promise.allSettled([a.kv.update('n', fn, { maxAttempts: 2 })]);
    pending--;
  };
  for (let at = 0; at < steps.length || pending > 0; at++) {
    const step = steps[at] ?? 'answer a read';
    if (step === 'answer a read') answers.shift()?.();
    else if (step === 'add elsewhere') acknowledged = (await b.kv.add('n', 1)).value;
    else void update(step, acknowledged);
    await new Promise(setImmediate);
  }
  return stale;
}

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

  test.each(['plain', 'fenced'])('that change nothing share a read, but not its value, in a %s view', async (kind) => {
    const { world, a } = threeProcesses();
    const lock = await createLocks(a.kv, { clock: a.clock }).mutex('m').acquire();
    const kv = kind === 'plain' ? a.kv : lock.kv;
    await kv.put('k', '[]');
    const reads = [vi.spyOn(world.engine, 'get'), vi.spyOn(world.engine, 'range')];
    const two = () => [
      kv.withEncoding<number[]>({ value: 'json' }).update('k', (list) => void list!.push(1)),
      kv.update('k', () => undefined),
    ];
    const results = await Promise.all(Array.from({ length: 50 }, two).flat());
    expect(results.map(({ value }) => value)).toEqual(Array.from({ length: 50 }, () => [[1], '[]']).flat());
    expect(reads.flatMap(({ mock }) => mock.calls as unknown[])).toHaveLength(2);
  });

  test('see the earlier ones and every write that was acknowledged before the call, in any sequence', async () => {
    const steps = ['look', 'add', 'add with a lost answer', 'add elsewhere', 'answer a read'] as const;
    const length = 4;
    for (let code = 0; code < steps.length ** length; code += 1) {
      const sequence = Array.from(code.toString(steps.length).padStart(length, '0'), (digit) => steps[Number(digit)]!);
      expect(await staleUpdates(['look', 'look', ...sequence, 'look']), sequence.join()).toBe(0);
    }
  });

  test('that share a read yield to the event loop', async () => {
    const { a } = threeProcesses();
    let [inIteration, most] = [0, 0];
    const takeOneMs = () => {
      if (inIteration === 0) setImmediate(() => (inIteration = 0));
      most = Math.max(most, ++inIteration);
      a.clock.ms++;
      return undefined;
    };
    await Promise.all(Array.from({ length: 100 }, () => a.kv.update('n', takeOneMs)));
    expect(most).toBeLessThanOrEqual(10);
  });

  test('obey a signal that aborts just before their turn', async () => {
    const { a } = threeProcesses();
    const [stop, fn] = [new AbortController(), vi.fn()];
    const earlier = [
      a.kv.update('n', () => undefined),
      a.kv.update('n', (): undefined => {
        stop.abort();
      }),
    ];
    const error = await failure(a.kv.update('n', fn, { signal: stop.signal }));
    await Promise.all(earlier);
    expect([error.code, fn.mock.calls]).toEqual(['ERR_ABORTED', []]);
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
  expect(hanging).toEqual([1, 3]);
});

test.each([
  ['long calls of a configuration listener delay a release by 10 s in all', 60_000, [0, undefined, undefined, 10, 20]],
  ['shorter calls of a configuration listener never overlap', 4_000, [0, 4, 8, 12, 16]],
])('%s', async (_, callMs, expected) => {
  const { world, b, editor, follower } = scene();
  const client = await follower.client();
  const [sinceMs, starts] = [b.clock.ms, new Map<unknown, number>()];
  client.on('a', (value) => {
    starts.set(value, (b.clock.ms - sinceMs) / 1_000);
    return new Promise<void>((resolve) => b.clock.setInterval(resolve, callMs));
  });
  for (const a of [0, 1, 2, 3]) await publish(editor, { a });
  await world.pass(11_000, 1_000);
  await publish(editor, { a: 4 });
  await world.pass(10_000, 1_000);
  expect([...starts]).toEqual([...expected.entries()].filter(([, start]) => start !== undefined));
});
