import { expect, test } from 'vitest';
import { createBarriers, createElections, createLocks } from '../../src/index.js';
import { CutNetwork } from './cut-network.js';

test("observe() and barrier waits on a lagging peer use the cluster's current state, not a stale one", async () => {
  await using network = await CutNetwork.open(['a', 'b', 'c']);
  const leader = await network.leader();
  const late = network.peers.find((peer) => peer !== leader)!;
  network.cutOff(late);

  const { token } = await createLocks(leader).mutex('x').acquire();
  await createLocks(leader).semaphore('gpu', { limit: 2 }).acquire();
  const lead = await createElections(leader).election('billing').campaign();
  await createBarriers(leader).barrier('stock').hold();

  const observed = [
    createLocks(late).mutex('x').observe(),
    createLocks(late).semaphore('gpu', { limit: 2 }).observe(),
    createElections(late).election('billing').observe(),
  ];
  const first = Promise.all(observed.map(async (states) => (await states.next()).value));
  let passed = false;
  const waits = createBarriers(late)
    .barrier('stock')
    .wait()
    .then(() => (passed = true));
  network.heal();

  expect(await first).toEqual([
    { holder: { token, member: leader.name }, waiters: 0 },
    { limit: 2, held: 1, waiting: 0 },
    { id: leader.name, token: lead.token },
  ]);
  expect(passed).toBe(false);
  await createBarriers(leader).barrier('stock').release();
  await waits;
});
