import { setImmediate } from 'node:timers/promises';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { expect, it, vi } from 'vitest';
import { LiveState } from '../../src/config/client/live-state.js';
import { expectChain, type Change } from './change-chain.js';
import { publish, scene } from './scene.js';

setFlagsFromString('--expose-gc');
const collectGarbage = runInNewContext('gc') as () => void;

const firstSeed = Number(process.env['SIM_SEED'] ?? 1);
const seeds = Array.from({ length: 8 }, (_, at) => firstSeed + at);
/** Objects are equal without being identical. `undefined` deletes the item. */
const values = ['a', { hosts: ['b'] }, undefined, null, [1]];

it.each(seeds)('slow listeners get only changes, and end on the newest value (seed %i)', async (seed) => {
  let state = seed;
  const below = (n: number): number => (state = (state * 48_271) % 2_147_483_647) % n;
  const { world, b, editor, follower } = scene();
  const client = await follower.client({ report: false });
  const view = await follower.follow();
  const sleep = (ms: number) =>
    new Promise<void>((resolve) => {
      const timer = b.clock.setInterval(() => {
        b.clock.clearInterval(timer);
        resolve();
      }, ms);
    });
  const works = [
    () => undefined,
    () => sleep(1_000 * below(25)),
    () => sleep(12_000).then(() => Promise.reject(new Error('refused'))),
    () => new Promise(() => undefined),
  ];
  const listeners = works.map((work) => {
    const seen = { calls: [] as Change[], released: [] as unknown[], viewed: 0 };
    client.on('pool', (value, old, release) => {
      seen.calls.push([value, old]);
      seen.released.push(release?.items['pool']);
      return work();
    });
    view.subscribe(() => {
      seen.viewed = view.sequence;
      return work();
    });
    return seen;
  });
  const versions: number[] = [];
  const iterating = (async () => {
    for await (const { version } of client.changes()) {
      versions.push(version);
      await sleep(12_000);
    }
  })();

  for (let burst = 0; burst < 6; burst++) {
    for (let left = 1 + below(6); left > 0; left--) {
      const value = values[(seed + below(3)) % values.length];
      const draft = (await editor.draft()).set('other', `${burst}-${left}`);
      await (value === undefined ? draft.delete('pool') : draft.set('pool', value)).publish({ author: 'ann' });
      await world.pass(1_000 * below(4), 1_000);
    }
    await world.pass(60_000, 2_000);
    for (const { calls, released, viewed } of listeners) {
      expectChain(calls, undefined, client.get('pool'));
      expect(released).toEqual(calls.map(([value]) => value));
      expect(viewed).toBe(view.sequence);
    }
    expect(versions).toEqual([...new Set(versions)].sort((x, y) => x - y));
    expect(versions.at(-1)).toBe(client.release?.version);
  }
  await client.close();
  await iterating;
});

it('waiting calls do not retain the stored form of their releases', async () => {
  const { world, editor, follower } = scene();
  const client = await follower.client({ report: false });
  client.on('pool', () => new Promise(() => undefined));
  const resolve = vi.spyOn(LiveState.prototype, 'resolve');
  for (let pool = 0; pool < 10; pool++) {
    await publish(editor, { pool });
    await world.settle();
  }
  const contents = resolve.mock.results.flatMap((result) =>
    result.type === 'return' && result.value.accepted ? [new WeakRef(result.value.accepted.stored.content)] : [],
  );
  resolve.mockRestore();
  await setImmediate();
  collectGarbage();
  expect(contents.length).toBeGreaterThanOrEqual(10);
  expect(new Set(contents.flatMap((content) => content.deref() ?? [])).size).toBeLessThanOrEqual(2);
  await client.close();
});
