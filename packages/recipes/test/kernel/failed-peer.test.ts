import { CoterieError } from '@coterie/errors';
import { expect, it } from 'vitest';
import { createRateLimiter, createTopics } from '../../src/index.js';
import { failure, threeProcesses } from '../world.js';

function scene() {
  const { world, a } = threeProcesses({ timesRecipes: true });
  const failed = new AbortController();
  a.lifecycle.failed = failed.signal;
  const remove = (): void => failed.abort(new CoterieError('ERR_REMOVED', { message: 'the peer was removed' }));
  return { world, a, remove };
}

it('rejects the takes that a removed peer would deny, also a pending one', async () => {
  const { world, a, remove } = scene();
  const limiter = createRateLimiter(a.kv, { name: 'api', rate: 1, perMs: 60_000, logger: false });
  await limiter.take('used');
  a.cut = true;
  const pending = limiter.take('new').catch((error: unknown) => error);
  await world.settle();
  remove();
  await world.pass(2_000, 500);
  expect(await pending).toMatchObject({ code: 'ERR_REMOVED' });
  expect((await failure(limiter.take('used'))).code).toBe('ERR_REMOVED');
});

it.each([undefined, 'g'])('ends a subscription of group %s on a removed peer, and refuses a new one', async (group) => {
  const { world, a, remove } = scene();
  const topic = createTopics(a.kv).topic('orders');
  let end: unknown;
  void topic
    .subscribe({ group })
    .next()
    .then((result) => (end = result));
  await world.settle();
  remove();
  await world.settle();
  expect([end, a.openWatches]).toEqual([{ done: true, value: undefined }, 0]);
  expect((await failure(topic.subscribe({ group }).next())).code).toBe('ERR_REMOVED');
});
