import type { AnyKv, CallOptions } from '@coterie/kv';
import { callOptions, checkFunction } from '../kernel/arguments.js';
import { loggerOf } from '../kernel/background.js';
import { Call } from '../kernel/call.js';
import { keyOf } from '../kernel/names.js';
import { isClosed, nextTurn, paced, pauseOf } from '../kernel/pacing.js';
import { sessionsOf, type SessionOptions } from '../kernel/sessions.js';
import { wallTime } from '../kernel/system-clock.js';
import { jobOptions, policyOf, type JobOptions } from './job-options.js';
import { nextOrder, registerJob } from './local-jobs.js';
import { removeJob } from './remove-job.js';
import { RunHistory } from './run-history.js';
import { ScheduledJob, type CronJob, type CronRun } from './scheduled-job.js';
import { loadCroner, ownZone, timesOf } from './times.js';

/** A distributed cron scheduler. Each run of a job executes in one process. */
export interface Cron<T extends AnyKv> {
  /**
   * Schedules a job. Each run executes in one of the processes that scheduled this name.
   *
   * The live process that scheduled the name last sets the expression and `tz` for all. Processes with another schedule
   * stand by. A schedule that is deleted from the store other than by `remove` is restored.
   *
   * On a shared peer, this closes an older job of the same name in this process, as hot reload needs. On any other
   * store, both jobs stay and a warning is logged.
   *
   * @param expression five crontab fields, optionally preceded by a seconds field
   * @throws CoterieError ERR_INVALID_ARGUMENT; the errors of any write
   */
  schedule(
    name: string,
    expression: string,
    fn: (run: CronRun<T>) => unknown,
    opts?: JobOptions & CallOptions,
  ): Promise<CronJob>;
  /**
   * Deletes a job and its run history, and closes it in this process. Other processes that scheduled it stand by until
   * it is scheduled again. A run in progress has its `signal` aborted and its writes refused.
   *
   * @returns false if the job did not exist
   */
  remove(name: string, opts?: CallOptions): Promise<boolean>;
}

/**
 * Creates a scheduler whose jobs run once per cluster, despite process crashes and clock changes.
 *
 * @throws CoterieError ERR_INVALID_ARGUMENT
 * @example
 * ```ts
 * import { createCron, type CronJob, type Kv } from 'coterie';
 *
 * export function nightlyReport(kv: Kv): Promise<CronJob> {
 *   return createCron(kv).schedule(
 *     'report',
 *     '0 3 * * *',
 *     async (run) => {
 *       await run.kv.put(`reports/${run.id}`, run.scheduledAt.toISOString());
 *     },
 *     { tz: 'Europe/Berlin' },
 *   );
 * }
 * ```
 */
export function createCron<T extends AnyKv>(kv: T, opts?: SessionOptions): Cron<T> {
  const sessions = sessionsOf(kv, opts);
  const [{ clock }, logger] = [sessions, loggerOf(kv, opts?.logger)];
  return {
    async schedule(name, expression, fn, options) {
      if (isClosed(kv)) await nextTurn(kv);
      const { signal, timeoutMs, tz, ...how } = callOptions(options, jobOptions);
      const call = new Call({ signal, timeoutMs }, clock);
      keyOf('cron', name);
      checkFunction(fn);
      const policy = policyOf(how);
      const order = nextOrder();
      const zone = tz === undefined ? ownZone() : undefined;
      await loadCroner();
      // Parsing an expression in a time zone is slow, and an application schedules all its jobs at once.
      await pauseOf(kv);
      const job = new ScheduledJob<T>({
        kv,
        sessions,
        name,
        expression,
        tz,
        zone,
        policy,
        times: await timesOf(expression, tz),
        history: new RunHistory(kv, name),
        wallNow: () => wallTime(clock),
        run: (run) => fn(run),
        logger,
      });
      await paced(kv, call, () => job.begin(call));
      job.onClose(registerJob(kv, name, { order, close: () => job.beginClose() }, logger));
      return job;
    },
    remove: async (name, call) => removeJob(kv, sessions, name, callOptions(call)),
  };
}
