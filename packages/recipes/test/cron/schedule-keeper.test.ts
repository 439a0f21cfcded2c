import type { Kv } from '@coterie/kv';
import { describe, expect, it } from 'vitest';
import { createCron, type CronRun, type JobOptions } from '../../src/index.js';
import { threeProcesses, type Process } from '../world.js';

const ttlMs = 2_000;
const everySecond = '* * * * * *';
const yearly = '0 0 1 1 *';
const stateKey = '~recipes/cron/job/state';

function setUp() {
  const processes = threeProcesses();
  const runs: string[] = [];
  const warnings: unknown[] = [];
  const logger = { debug() {}, info() {}, warn: (_: unknown, text?: string) => void warnings.push(text), error() {} };
  const cronOf = ({ kv, clock }: Process) => createCron(kv, { clock, ttlMs, logger });
  const schedule = (process: Process, expression: string, work?: (run: CronRun) => unknown, options?: JobOptions) =>
    cronOf(process).schedule('job', expression, (run) => (runs.push(run.id), work?.(run)), options);
  /** How many runs start within a time. */
  const runsWithin = async (ms: number): Promise<number> => {
    const before = runs.length;
    await processes.world.pass(ms);
    return runs.length - before;
  };
  const stored = async () =>
    (await processes.c.kv.withEncoding<{ expression: string }>({ value: 'json' }).get(stateKey))?.value.expression;
  return { ...processes, runs, warnings, cronOf, schedule, runsWithin, stored };
}

describe('a schedule that is deleted from the store', () => {
  it.each<[string, (kv: Kv) => Promise<unknown>]>([
    ['with all keys', (kv) => kv.delete({ all: true })],
    ['with all jobs', (kv) => kv.delete({ prefix: '~recipes/cron/' })],
    ['alone', (kv) => kv.delete(stateKey)],
  ])('%s is restored, and no run repeats', async (_how, remove) => {
    const { a, b, c, world, runs, warnings, schedule, runsWithin } = setUp();
    for (const process of [a, b]) await schedule(process, everySecond);
    await world.pass(2_000);
    await remove(c.kv);
    await world.pass(3_000);
    expect(await runsWithin(2_000)).toBe(2);
    expect(runs).toEqual([...new Set(runs)]);
    expect(warnings).toEqual([expect.stringContaining('restored')]);
  });

  it('is restored as it was scheduled last', async () => {
    const { a, b, c, world, schedule, stored, runs } = setUp();
    await schedule(a, everySecond);
    await schedule(b, yearly);
    await c.kv.delete({ all: true });
    await world.pass(5_000);
    expect([await stored(), runs]).toEqual([yearly, []]);
  });

  it("stops the current run, which is repeated with claim: 'after'", async () => {
    const { a, c, world, schedule, runs } = setUp();
    const work = ({ signal }: CronRun) => new Promise((stop) => signal.addEventListener('abort', stop));
    await schedule(a, everySecond, work, { claim: 'after' });
    await world.pass(1_500);
    await c.kv.delete({ all: true });
    await world.pass(500);
    expect(runs).toEqual([runs[0], runs[0]]);
  });

  it('does not repeat a run that ended before it was restored', async () => {
    const { a, c, world, schedule, runs } = setUp();
    await schedule(a, everySecond, () => runs.length === 1 && c.kv.delete(stateKey), { claim: 'after' });
    await world.pass(5_000);
    expect(runs.length).toBeGreaterThan(1);
    expect(runs).toEqual([...new Set(runs)]);
  });
});

describe('a job that is removed', () => {
  it('stays removed, also when all keys are deleted, until it is scheduled again', async () => {
    const { a, b, c, world, cronOf, schedule, runsWithin } = setUp();
    await schedule(a, everySecond);
    expect(await cronOf(b).remove('job')).toBe(true);
    expect([await runsWithin(3_000), await world.keys()]).toEqual([0, []]);
    await c.kv.delete({ all: true });
    expect(await runsWithin(3_000)).toBe(0);
    await (await schedule(b, everySecond)).close();
    expect(await runsWithin(2_000)).toBe(2);
  });

  it('closes in the process that removed it, and stands by in the others', async () => {
    const { a, b, world, warnings, cronOf, schedule, runsWithin } = setUp();
    const own = await schedule(a, everySecond);
    const other = await schedule(b, everySecond);
    await cronOf(a).remove('job');
    await world.settle();
    expect([own.next(), other.next()]).toEqual([undefined, expect.any(Date)]);
    await (await schedule(a, everySecond)).close();
    expect([await runsWithin(2_000), warnings]).toEqual([2, []]);
  });

  it('by its own run aborts that run as lost, and closes without a warning', async () => {
    const { a, world, warnings, cronOf, schedule } = setUp();
    const reasons: unknown[] = [];
    const job = await schedule(a, everySecond, async ({ signal }) => {
      await cronOf(a).remove('job');
      await new Promise<void>((resolve) => a.clock.setInterval(resolve, 2_000));
      reasons.push(signal.reason);
    });
    await world.pass(5_000);
    expect(reasons).toMatchObject([{ code: 'ERR_LOCK_LOST' }]);
    expect([job.next(), warnings, await world.keys()]).toEqual([undefined, [], []]);
  });

  it('stays removed when a process returns that was partitioned at the time', async () => {
    const { a, b, world, cronOf, schedule, runsWithin } = setUp();
    await schedule(a, everySecond);
    a.cut = true;
    await world.pass(2 * ttlMs);
    await cronOf(b).remove('job');
    a.cut = false;
    expect([await runsWithin(5_000), await world.keys()]).toEqual([0, []]);
  });

  it('without a mark, as on a full store, stays removed', async () => {
    const { a, b, c, world, schedule, runsWithin } = setUp();
    for (const process of [a, b]) await schedule(process, everySecond);
    await world.pass(2_000);
    await c.kv.delete(stateKey);
    await world.pass(200);
    await c.kv.delete({ prefix: '~recipes/cron-runs/job/' });
    expect([await runsWithin(6_000), await world.keys()]).toEqual([0, []]);
  });
});

describe('a deploy that changes a schedule and halts', () => {
  it.each(['closes', 'crashes'])('falls back to the old schedule when the new process %s', async (how) => {
    const { a, b, world, warnings, schedule, runsWithin } = setUp();
    await schedule(a, everySecond);
    const job = await schedule(b, yearly);
    expect(await runsWithin(5_000)).toBe(0);
    if (how === 'closes') await job.close();
    else b.kill();
    await world.pass(ttlMs + 3_000);
    expect(await runsWithin(2_000)).toBe(2);
    expect(warnings).toEqual([expect.stringContaining(`from '${yearly}' to '${everySecond}'`)]);
  });

  it('returns to the new schedule when its process was only partitioned', async () => {
    const { a, b, world, schedule, stored } = setUp();
    await schedule(a, everySecond);
    await schedule(b, yearly);
    b.cut = true;
    await world.pass(ttlMs + 3_000);
    expect(await stored()).toBe(everySecond);
    b.cut = false;
    await world.pass(3_000);
    expect(await stored()).toBe(yearly);
  });
});
