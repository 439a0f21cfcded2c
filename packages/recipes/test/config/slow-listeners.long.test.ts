import { expect, it } from 'vitest';
import { expectChain, type Change } from './change-chain.js';
import { publish, scene } from './scene.js';

it('a listener with too many waiting calls gets only changes, and ends on the newest value', async () => {
  const { world, editor, follower } = scene();
  const client = await follower.client({ report: false });
  let resume = (): void => undefined;
  const listeners = [new Promise<void>((resolve) => (resume = resolve)), new Promise(() => undefined)].map((work) => {
    const calls: Change[] = [];
    client.on('pool', (value, old) => {
      calls.push([value, old]);
      return work;
    });
    return calls;
  });
  for (const pool of ['a', 'b', 'a', ...Array.from({ length: 1_001 }, (_, n) => n % 2)]) {
    await publish(editor, { pool });
    await world.settle();
  }
  resume();
  await world.settle();
  await world.pass(10_000, 1_000);
  for (const calls of listeners) expectChain(calls, undefined, 0);
  expect(listeners.map((calls) => calls.length)).toEqual([1_001, 2]);
});
