import { expect, it, onTestFinished } from 'vitest';
import { openCluster, run } from './command.js';

it('get and range read the replica of the last member with --consistency serializable', async () => {
  const { peer, peers, env, close } = await openCluster();
  onTestFinished(close);
  await peer.put('k', 'v');
  await Promise.all(peers.slice(1).map((each) => each.close()));
  const local = ['--consistency', 'serializable'];
  expect(await run(env, ['get', 'k', ...local])).toMatchObject({ code: 0, out: 'v' });
  expect(await run(env, ['range', '--all', ...local])).toMatchObject({ code: 0, out: 'k\tv\n' });
  expect((await run(env, ['get', 'k', '--consistency', 'stale'])).err).toContain('linearizable or serializable');
});
