import { createCron, createRunCoordinator, type CronRun, type EndedRun, type JobOptions } from '@coterie/recipes';
import { describe, expect, test } from 'vitest';
import { failure, World, type Process } from '../world.js';

const ttlMs = 10_000;
const minuteMs = 60_000;
const cronOf = ({ kv, clock }: Process) => createCron(kv, { clock, ttlMs });

/** Three processes that all take part in one job, at noon of a day in spring. */
async function setUp(options: JobOptions = {}, expression = '*/5 * * * *', names = ['a', 'b', 'c']) {
  const world = new World();
  world.setCalendar(Date.UTC(2026, 4, 1, 12));
  // Whole minutes pass in larger steps, which are still short beside the TTL.
  const pass = world.pass.bind(world);
  world.pass = (ms, stepMs) => pass(ms, stepMs ?? (ms % minuteMs === 0 ? 500 : 50));
  const processes = names.map((name) => world.process(name));
  const began: string[] = [];
  const work = { run: (_run: CronRun): unknown => undefined };
  const schedule = (process: Process, by: string) =>
    cronOf(process).schedule(
      'job',
      expression,
      (run) => {
        began.push(`${run.scheduledAt.toISOString().slice(11, 16)} ${by}`);
        return work.run(run);
      },
      { tz: 'UTC', ...options },
    );
  const jobs = [];
  for (const [at, process] of processes.entries()) jobs.push(await schedule(process, names[at]!));
  await world.settle();
  return { world, processes, jobs, began, work, schedule };
}
const times = (began: readonly string[]) => began.map((run) => run.split(' ')[0]);

describe('a scheduled job', () => {
  test('runs once per tick, on one of the processes', async () => {
    const { world, began, jobs } = await setUp();
    expect(jobs[0]!.next()).toEqual(new Date(Date.UTC(2026, 4, 1, 12, 5)));
    await world.pass(16 * minuteMs);
    expect(times(began)).toEqual(['12:05', '12:10', '12:15']);
  });

  test('trap 37: runs no tick twice when processes crash around it', async () => {
    const { world, began, processes } = await setUp();
    for (const [at, process] of processes.slice(0, 2).entries()) {
      await world.pass(5 * minuteMs - 50 - at * 50);
      process.kill();
      await world.pass(50 + at * 50);
      await world.pass(minuteMs);
      await world.pass(4 * minuteMs);
    }
    expect(times(began)).toEqual([...new Set(times(began))]);
    expect(times(began).length).toBeGreaterThanOrEqual(3);
  });

  test('trap 38: applies its misfire policy after a long downtime', async () => {
    for (const [misfire, expected] of [
      ['skip', []],
      ['once', ['22:55']],
      [{ catchUp: 3 }, ['22:45', '22:50', '22:55']],
    ] as const) {
      const { world, began, jobs, schedule } = await setUp({ misfire }, '*/5 * * * *', ['a']);
      await jobs[0]!.close();
      // More than a hundred were missed.
      world.setCalendar(Date.UTC(2026, 4, 1, 22, 57));
      const job = await schedule(world.process('late'), 'late');
      await world.pass(2_000);
      expect(times(began)).toEqual(expected);
      await world.pass(3 * minuteMs);
      expect(times(began)).toEqual([...expected, '23:00']);
      await job.close();
    }
  });

  test('trap 38: notices a system sleep within a minute, even if the next run was hours away', async () => {
    const { world, began, jobs } = await setUp({}, '0 15 * * *', ['a']);
    world.setCalendar(Date.UTC(2026, 4, 1, 14, 59, 30));
    await world.pass(1.5 * minuteMs);
    expect(times(began)).toEqual(['15:00']);
    await jobs[0]!.close();
  });

  test('trap 38: is due once at a local time that daylight saving time skips or repeats', async () => {
    for (const [day, due] of [
      [Date.UTC(2027, 2, 27, 12), Date.UTC(2027, 2, 28, 1)],
      [Date.UTC(2026, 9, 24, 12), Date.UTC(2026, 9, 25, 0, 30)],
    ] as const) {
      const { world, jobs } = await setUp({ tz: 'Europe/Berlin' }, '30 2 * * *', ['a']);
      world.setCalendar(day);
      expect(jobs[0]!.next()).toEqual(new Date(due));
      await jobs[0]!.close();
    }
  });

  test('by default waits for the previous run, and skips a tick that is then past startDeadlineMs', async () => {
    const { world, began, work, jobs } = await setUp({ startDeadlineMs: 2 * minuteMs });
    work.run = () => world.until(Date.UTC(2026, 4, 1, 12, 13));
    await world.pass(20 * minuteMs);
    // That of 12:10 began at 12:13, too late.
    expect(times(began)).toEqual(['12:05', '12:15', '12:20']);
    await Promise.all(jobs.map((job) => job.close()));
  });

  test('after a long run starts the latest missed tick, and earlier ones according to its misfire policy', async () => {
    for (const [misfire, expected] of [
      ['skip', ['12:05', '12:15', '12:20']],
      ['once', ['12:05', '12:15', '12:20']],
      [{ catchUp: 5 }, ['12:05', '12:10', '12:15', '12:20']],
    ] as const) {
      const { world, began, work, jobs } = await setUp({ startDeadlineMs: 60 * minuteMs, misfire });
      work.run = () => world.until(Date.UTC(2026, 4, 1, 12, 17));
      await world.pass(20 * minuteMs);
      expect(times(began)).toEqual(expected);
      await Promise.all(jobs.map((job) => job.close()));
    }
  });

  test("with overlap: 'replace' aborts the previous run, and refuses its writes", async () => {
    const { world, began, work, processes } = await setUp({ overlap: 'replace' });
    const writes: string[] = [];
    work.run = async (run) => {
      if (writes.length > 0) return;
      writes.push('begun');
      await new Promise((stop) => run.signal.addEventListener('abort', stop));
      writes.push(
        await run.kv.put('k', 'stale').then(
          () => 'written',
          (error: unknown) => (error as { code: string }).code,
        ),
      );
    };
    await world.pass(11 * minuteMs);
    expect(times(began)).toEqual(['12:05', '12:10']);
    expect(writes).toEqual(['begun', 'ERR_LOCK_LOST']);
    expect(await processes[0]!.kv.get('k')).toBeUndefined();
  });

  test("does not repeat a replaced run, even with claim: 'after'", async () => {
    const { world, began, work, jobs } = await setUp({ overlap: 'replace', claim: 'after' });
    work.run = (run) =>
      new Promise((_, reject) => run.signal.addEventListener('abort', () => reject(run.signal.reason as Error)));
    await world.pass(16 * minuteMs);
    expect(times(began)).toEqual(['12:05', '12:10', '12:15']);
    await Promise.all(jobs.map((job) => job.close()));
  });

  test.each([
    ['twice, from its start', 0, 1],
    ['after other work', 1, 1],
    ['while another run does the same', 2, 2],
  ])('can be closed by its own run: %s', async (_, second, runs) => {
    const { world, work, jobs } = await setUp({ overlap: 'allow' }, '* * * * * *', ['a']);
    const order: string[] = [];
    work.run = async () => {
      if (second > 0) await world.until(Date.UTC(2026, 4, 1, 12, 0, second, 500));
      await jobs[0]!.close();
      await jobs[0]!.close();
      await world.until(Date.UTC(2026, 4, 1, 12, 0, 6));
      order.push('run ends');
    };
    await world.pass(3_000);
    void jobs[0]!.close().then(() => order.push('closed'));
    await world.pass(4_000);
    expect(order).toEqual([...Array<string>(runs).fill('run ends'), 'closed']);
    expect((await jobs[0]!.history()).filter(({ ok }) => ok)).toHaveLength(runs);
  });

  test("with overlap: 'allow' has concurrent runs", async () => {
    const { world, began, work } = await setUp({ overlap: 'allow' });
    let inside = 0;
    let most = 0;
    work.run = async () => {
      most = Math.max(most, ++inside);
      await world.until(Date.UTC(2026, 4, 1, 12, 17));
      inside--;
    };
    await world.pass(16 * minuteMs);
    expect([times(began), most]).toEqual([['12:05', '12:10', '12:15'], 3]);
    await world.pass(2 * minuteMs);
  });

  test.each([
    ['before', ['12:05'], [{ ok: false, error: 'its process was gone before it had ended' }]],
    ['after', ['12:05', '12:05'], [{ ok: true }]],
  ] as const)('whose process crashes during a run: claim %s', async (claim, expected, ended) => {
    const { world, began, work, processes, jobs } = await setUp({ claim });
    const seen: EndedRun[] = [];
    const stop = new AbortController();
    const follow = (async () => {
      for await (const run of jobs[2]!.runs({ signal: stop.signal })) seen.push(run);
    })();
    const ids = new Set<string>();
    work.run = (run) => {
      ids.add(run.id);
      const victim = processes[['a', 'b', 'c'].indexOf(began.at(-1)!.split(' ')[1]!)]!;
      if (began.length > 1 || victim === processes[2]) return undefined;
      victim.kill();
      return new Promise(() => undefined);
    };
    await world.pass(7 * minuteMs);
    expect(times(began)).toEqual(expected);
    expect([...ids]).toEqual(['job@2026-05-01T12:05:00.000Z']);
    expect(seen).toMatchObject(ended);
    stop.abort();
    await follow;
  });

  test.each([
    ['before', 1, [{ ok: false }]],
    ['after', 2, [{ ok: true }]],
  ] as const)('that is closed during a run: claim %s', async (claim, tries, ended) => {
    for (const what of ['store', 'job'] as const) {
      const { world, began, work, processes, jobs } = await setUp({ claim }, '*/5 * * * *', ['a', 'b']);
      const seen: EndedRun[] = [];
      const stop = new AbortController();
      work.run = (run) =>
        began.length > 1
          ? undefined
          : new Promise((_, reject) => run.signal.addEventListener('abort', () => reject(run.signal.reason as Error)));
      await world.pass(5 * minuteMs);
      const first = ['a', 'b'].indexOf(began[0]!.split(' ')[1]!);
      const follow = (async () => {
        for await (const run of jobs[1 - first]!.runs({ signal: stop.signal })) seen.push(run);
      })();
      await (what === 'store' ? processes[first]! : jobs[first]!).close();
      await world.pass(minuteMs);
      expect(times(began)).toEqual(Array(tries).fill('12:05'));
      expect(new Set(began.map((run) => run.split(' ')[1])).size).toBe(tries);
      expect(seen).toMatchObject(ended);
      stop.abort();
      await follow;
    }
  });

  test('reports the result of each run, and stores the latest 20', async () => {
    const { world, jobs, work, processes } = await setUp({}, '* * * * *', ['a']);
    const seen: EndedRun[] = [];
    const follow = (async () => {
      for await (const run of jobs[0]!.runs()) seen.push(run);
    })();
    work.run = (run) => {
      if (run.scheduledAt.getUTCMinutes() === 2) throw new Error('tired');
    };
    await world.pass(30 * minuteMs + 500);
    await jobs[0]!.close();
    await follow;
    expect(seen).toHaveLength(30);
    expect(seen.slice(0, 3)).toMatchObject([
      { id: 'job@2026-05-01T12:01:00.000Z', ok: true, by: 'a' },
      { ok: false, error: 'Error: tired' },
      { ok: true },
    ]);
    const { entries } = await processes[0]!.kv.range({ prefix: '~recipes/cron-runs/' });
    expect(entries).toHaveLength(20);
    expect([await cronOf(processes[0]!).remove('job'), await cronOf(processes[0]!).remove('job')]).toEqual([
      true,
      false,
    ]);
    expect(await world.keys()).toEqual([]);
  });

  test('returns its stored runs from history(), oldest first', async () => {
    const { world, jobs } = await setUp({}, '* * * * *', ['a', 'b']);
    expect(await jobs[1]!.history()).toEqual([]);
    await world.pass(25 * minuteMs + 500);
    const runs = await jobs[1]!.history();
    expect(runs).toHaveLength(20);
    expect([runs[0]!.scheduledAt, runs[19]!.scheduledAt]).toEqual(
      [6, 25].map((minute) => new Date(Date.UTC(2026, 4, 1, 12, minute))),
    );
    await Promise.all(jobs.map((job) => job.close()));
  });

  test('that is removed aborts its active runs, and does not run again', async () => {
    const { world, began, work, processes, jobs } = await setUp({ overlap: 'allow' });
    const stopped: string[] = [];
    work.run = async ({ signal, kv }) => {
      await new Promise((stop) => signal.addEventListener('abort', stop));
      stopped.push(String(signal.reason));
      expect((await failure(kv.put('k', 'late'))).code).toBe('ERR_LOCK_LOST');
    };
    await world.pass(11 * minuteMs);
    expect(await cronOf(processes[2]!).remove('job')).toBe(true);
    await world.settle();
    expect(stopped).toHaveLength(2);
    expect(stopped[0]).toContain("job 'job' was removed by c");
    await world.pass(11 * minuteMs);
    expect(times(began)).toEqual(['12:05', '12:10']);
    expect(await world.keys()).toEqual([]);
    await Promise.all(jobs.map((job) => job.close()));
  });

  test('uses the most recently set schedule in all processes', async () => {
    const { world, began, processes } = await setUp({}, '*/5 * * * *', ['old', 'new']);
    const other: string[] = [];
    await cronOf(processes[1]!).schedule('job', '*/7 * * * *', (run) => void other.push(run.id), { tz: 'UTC' });
    await world.pass(15 * minuteMs);
    expect([began, other.length]).toEqual([[], 2]);
  });
});

describe('the coordinator of node-cron', () => {
  test('grants each run to exactly one process', async () => {
    const world = new World();
    const coordinators = ['a', 'b', 'c'].map((name) => createRunCoordinator(world.process(name).kv));
    const answers = await Promise.all(coordinators.map((each) => each.shouldRun('backup@3', 1_000)));
    expect(answers.filter(Boolean)).toHaveLength(1);
    expect(await coordinators[0]!.shouldRun('backup@4', 1_000)).toBe(true);
    await world.pass(2 * minuteMs);
    expect(await world.keys()).toEqual([]);
  });
});

test.each([
  ['an error', new TypeError('no disk', { cause: new Error('why') }), /^TypeError: no disk$/],
  ['a string', 'no disk', /^no disk$/],
  ['an object with a message', { message: 'no disk' }, /no disk/],
  ['an object without a prototype', Object.create(null), /./],
  ['an error without a text', Object.assign(new Error('no disk'), { toString: undefined }), /./],
])('a run that throws %s is recorded', async (_, thrown: unknown, text) => {
  const { world, jobs, work } = await setUp({}, '* * * * * *', ['a']);
  work.run = () => {
    throw thrown;
  };
  await world.pass(1_500);
  expect(await jobs[0]!.history()).toMatchObject([{ ok: false, error: expect.stringMatching(text) }]);
});
