import { placeOf, recipeMeterOf } from '@coterie/kv';
import { createCron } from '../../src/index.js';
import { session, type App } from './app.js';
import { clockStepMs, type Scenario, type Scenarios } from './run.js';

/** The warnings that name both causes and the remedy. */
export const clockWarningsOf = ({ logged }: App) => logged.filter((line) => /ahead.*behind.*cron\.remove/.test(line));
const isAlerting = ({ kv }: App) => recipeMeterOf(placeOf(kv).store).suspendedCronJobs.size > 0;

/**
 * Whatever the clock of `a` does, each process either sees the job go on, or reports why it does not.
 *
 * @param offsetMs the error of that clock at the start. It is corrected later
 */
function jobWithClock(offsetMs: number): Scenario {
  return async (run) => {
    const { a, b } = run;
    const started: number[] = [];
    const handler = ({ scheduledAt }: { scheduledAt: Date }) => {
      run.check(Number(scheduledAt) > (started.at(-1) ?? 0), 'no scheduled time is repeated');
      started.push(Number(scheduledAt));
    };
    const schedule = (app: App) =>
      app.open(() => createCron(app.kv, session).schedule('often', '* * * * * *', handler, { signal: app.signal }));
    a.clockOffsetMs += offsetMs;
    const job = (await schedule(b))!;
    await schedule(a);
    await run.sleep(700);
    a.clockOffsetMs -= offsetMs;
    return async () => {
      const before = started.length;
      await run.eventually(
        'the job runs, or a warning',
        () => started.length > before || clockWarningsOf(b).length > 0,
      );
      run.check(Number(job.next()) > (started.at(-1) ?? 0), 'next() is a time that can still run');
      if (run.fault === undefined && offsetMs === -clockStepMs)
        run.check(clockWarningsOf(a).length === 1, 'a clock that is behind is reported');
      if (Math.abs(offsetMs) < clockStepMs && !run.hasClockStep)
        run.check([a, b].flatMap(clockWarningsOf).length === 0, 'ordinary skew is not reported');
      if (clockWarningsOf(b).length === 0) return;

      await run.sleep(2_000);
      // A closing process hands back a run that it has claimed but not started, and the record with it.
      if (a.isClosing && started.length > before) {
        run.check(!isAlerting(b), 'the alert ends if the job resumes');
        return;
      }
      run.check(clockWarningsOf(b).length === 1 && isAlerting(b), 'one warning, and a lasting alert');
      await job.close();
      run.check(!isAlerting(b), 'the alert ends with its job');
      const restarted = (await schedule(b))!;
      run.check(Number(restarted.next()) > b.wallNow() + clockStepMs / 2, 'next() is true right after a restart');
      await run.eventually('a restart warns again', () => isAlerting(b));

      await createCron(b.kv, session).remove('often');
      started.length = 0;
      await schedule(b);
      await run.eventually('the remedy works', () => started.length > 0 && !isAlerting(b));
    };
  };
}

export const clockScenarios: Scenarios = {
  'createCron: two clocks with ordinary skew': jobWithClock(2_500),
  'createCron: a process starts with its clock ahead': jobWithClock(clockStepMs),
  'createCron: a process starts with its clock behind': jobWithClock(-clockStepMs),
};
