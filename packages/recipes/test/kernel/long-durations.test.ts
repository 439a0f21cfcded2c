import { describe, expect, it } from 'vitest';
import {
  createBarriers,
  createElections,
  createLocks,
  createRunCoordinator,
  type RecipeClock,
} from '../../src/index.js';
import { failure, threeProcesses, type Process } from '../world.js';

const monthMs = 30 * 86_400_000;

/** A clock whose timers overflow as those of Node.js do. */
const overflowing = ({ clock }: Process): RecipeClock => ({
  now: () => clock.now(),
  setInterval: (fn, ms) => clock.setInterval(fn, ms >= 2 ** 31 ? 1 : ms),
  clearInterval: (handle) => clock.clearInterval(handle),
});

describe.each([monthMs, Infinity])('a duration of %d ms', (ms) => {
  it.each(['throw', 'local'] as const)(
    'does not end the wait for a lock (onUnavailable: %s)',
    async (onUnavailable) => {
      const { world, a, b } = threeProcesses();
      const first = await createLocks(a.kv, { clock: a.clock }).mutex('m').acquire();
      const mutex = createLocks(b.kv, { clock: overflowing(b) }).mutex('m', { onUnavailable });
      const second = mutex.acquire({ timeoutMs: ms });
      await world.pass(1_000);
      await first.release();
      expect((await second).mode).toBe('cluster');
    },
  );

  it('lets the work of a leader drain', async () => {
    const { world, a } = threeProcesses();
    const stop = new AbortController();
    let [finished, settledEarly] = [false, false];
    const work = async () => {
      stop.abort();
      await world.pass(1_000);
      finished = true;
    };
    await createElections(a.kv, { clock: overflowing(a) })
      .election('e')
      .runWhileLeader(work, { signal: stop.signal, drainMs: ms })
      .then(() => (settledEarly = !finished));
    expect(settledEarly).toBe(false);
  });

  it('is a TTL for a run of node-cron', async () => {
    const coordinator = createRunCoordinator(threeProcesses().a.kv);
    expect([await coordinator.shouldRun('run', ms), await coordinator.shouldRun('run', ms)]).toEqual([true, false]);
  });
});

it('a timeout of 30 days ends a wait after 30 days', async () => {
  const { world, a } = threeProcesses();
  const waited = failure(createBarriers(a.kv, { clock: a.clock }).latch('l').wait({ timeoutMs: monthMs }));
  await world.settle();
  for (let half = 0; half < 2; half++) {
    expect(a.clock.timers.size).toBe(1);
    a.clock.ms += monthMs / 2;
    a.clock.fire();
    await world.settle();
  }
  expect((await waited).code).toBe('ERR_TIMEOUT');
});
