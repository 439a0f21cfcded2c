import { CoterieError, hasCode, invalid } from '@coterie/errors';
import { onceAborted, placeOf, systemClock, type AnyKv, type CallOptions, type Closable, type Kv } from '@coterie/kv';
import type { Peer } from '@coterie/peer';
import { backupStatusKey, type BackupStatus } from '@coterie/peer/parts';
import { createCron, createLocks, type CronJob, type RecipeClock } from '@coterie/recipes';
import {
  callOptions,
  checkObject,
  isOutage,
  loggerOf,
  retry,
  sleep,
  TaskScope,
  waitLimits,
  within,
} from '@coterie/recipes/runtime';
import { Backoff, inRootContext, SystemClock, systemRandom, wallNow } from '@coterie/system';
import { prune, takeBackup, type Run } from './backup-run.js';
import type { StoredBackup } from './catalog.js';
import { diskQueue } from './disk-queue.js';
import { LastBackup } from './last-backup.js';
import { folderOf, isKnown, remembered } from './member-folder.js';
import { planBackups, type BackupPlan, type ScheduleBackupsOptions } from './options.js';
import { Watchdog } from './watchdog.js';

/** This process's part in the schedule. `close()` ends it, and aborts its run. So does closing the peer. */
export interface Backups extends Closable {
  /**
   * Takes a backup in this process, after any run in progress. It is not retried. By default there is no timeout.
   *
   * @throws CoterieError ERR_STORAGE, ERR_TIMEOUT, ERR_ABORTED, ERR_CLOSED, ERR_LOCK_LOST; the errors of `peer.backup`
   */
  run(opts?: CallOptions): Promise<StoredBackup>;
}

type Source = AnyKv & Pick<Peer, 'backup'>;

/** The name of the cron job and of the mutex. */
const recipeName = 'coterie-backups';
const retryMsMin = 1_000;
const retryMsMax = 600_000;
/** How long after a failure any process may retry. It is below `retryMsMax`, so that others get their chance. */
const standInMs = 120_000;

const shared = globalThis as Record<symbol, WeakMap<object, Schedule | undefined> | undefined>;
/** The newest schedule of each store. Hot reload may load this module again, so this is global. */
const schedules = (shared[Symbol.for('coterie.backups')] ??= new WeakMap<object, Schedule | undefined>());

/**
 * Backs up the cluster on a schedule. Call it in every process: one of them executes each run. A missed run is made up,
 * and a failed one is reported as a warning and retried. Like `cron.schedule`, the call waits for a quorum.
 *
 * @param peer a peer or a shared peer
 * @throws CoterieError ERR_INVALID_ARGUMENT, also for a missing library or another `to`; the errors of any write
 */
export async function scheduleBackups(
  peer: AnyKv & Pick<Peer, 'backup'>,
  opts: ScheduleBackupsOptions,
): Promise<Backups> {
  checkObject(peer, 'peer', ['backup', 'withEncoding']);
  return startBackups(peer, await planBackups(opts));
}

/** @param clock times retries and stalls */
export async function startBackups(peer: Source, plan: BackupPlan, clock?: RecipeClock): Promise<Backups> {
  const idleClock = new SystemClock();
  idleClock.unref();
  const { store } = placeOf(peer);
  const [earlier, schedule] = [schedules.get(store), new Schedule(peer, plan, clock ?? idleClock)];
  if (earlier?.conflictsWith(plan) === true)
    throw invalid('to', 'differs from that of the open backups: a cluster has one schedule, so close that one first');
  schedules.set(store, schedule);
  return schedule.start().catch((error: unknown) => {
    schedules.set(store, earlier);
    throw error;
  });
}

const statusIn = (kv: AnyKv): Kv<string, BackupStatus> =>
  kv.withEncoding<BackupStatus>({ value: 'json' }).withEncoding({ key: 'utf8' });

class Schedule implements Backups {
  readonly #peer: Source;
  readonly #plan: BackupPlan;
  readonly #clock: RecipeClock;
  readonly #watchdog: Watchdog;
  readonly #scope = new TaskScope();
  readonly #temporaryDisk = diskQueue();
  #job: CronJob | undefined;

  constructor(peer: Source, plan: BackupPlan, clock: RecipeClock) {
    this.#peer = peer;
    this.#plan = plan;
    this.#clock = clock;
    this.#watchdog = new Watchdog(clock);
  }

  async start(): Promise<this> {
    // A host may boot before the others. If this failed then, its process would exit, and take its vote with it.
    const loop = { clock: systemClock, signal: this.#scope.signal, logger: undefined, what: 'scheduling the backups' };
    await retry({ ...loop, isFatal: (error) => !isOutage(error) }, () => this.#recordDueTime());
    this.#job = await createCron(this.#peer).schedule(
      recipeName,
      this.#plan.schedule,
      ({ scheduledAt, signal }) => this.#untilStored(scheduledAt.getTime(), signal),
      { claim: 'after', misfire: 'once' },
    );
    this.#scope.closeWith(this.#peer, 'work');
    inRootContext(() => void this.#standBy());
    return this;
  }

  /** The application's own destinations count as equal, because a hot reload creates another object. */
  conflictsWith({ destination }: BackupPlan): boolean {
    return !this.#scope.closed && destination.prefix !== this.#plan.destination.prefix;
  }

  async run(opts?: CallOptions): Promise<StoredBackup> {
    const limits = waitLimits(callOptions(opts));
    const abort = new AbortController();
    return (await within(this.#attempt(abort.signal), limits, this.#clock).finally(() => abort.abort()))!;
  }

  async close(): Promise<void> {
    await Promise.all([this.#job?.close(), this.#scope.close()]);
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  /** The alert needs a due time before the first success. A restart must not postpone one that has passed. */
  async #recordDueTime(): Promise<void> {
    await statusIn(this.#peer).update(backupStatusKey, (status) => {
      const dueMs = this.#plan.next(wallNow());
      return status?.dueMs === dueMs || isOverdue(status) ? undefined : { ...status, dueMs };
    });
  }

  /** The cron run lasts until there is a backup. If this process stops first, cron repeats the run in another. */
  async #untilStored(scheduledMs: number, signal: AbortSignal): Promise<void> {
    const backoff = new Backoff(retryMsMin, retryMsMax);
    // A success in the future comes from a wrong clock, and must not suspend the backups.
    const isNeeded = ({ lastMs = 0 }: BackupStatus): boolean => lastMs < scheduledMs || lastMs > wallNow();
    while (!(await this.#tryIf(isNeeded, signal))) {
      await sleep(backoff.next(), this.#clock, signal);
      // Cron repeats a lost run however it ends, and would report an exception as the application's.
      if (hasCode(signal.reason, 'ERR_LOCK_LOST')) return;
      signal.throwIfAborted();
    }
  }

  /**
   * Takes over a run that keeps failing, perhaps on one host alone, or that cron dropped with an older schedule, or
   * skips after a wrong clock. Unlike an application's job, a backup does no harm if it is repeated.
   */
  async #standBy(): Promise<void> {
    const { signal } = this.#scope;
    const last = new LastBackup(this.#plan.next, this.#clock);
    const isNeeded = (status: BackupStatus): boolean =>
      (this.#isSuspended() && last.isOutdated(status) && !isRecent(status.failedMs ?? 0)) ||
      (isOverdue(status) && !isRecent(status.failedMs ?? status.dueMs!));
    let checkedMs = wallNow();
    for (;;) {
      const untilDueMs = Math.max(1, (this.#plan.next(checkedMs) ?? Infinity) - wallNow());
      await sleep(Math.min(untilDueMs, standInMs + systemRandom.nextInt(standInMs)), this.#clock, signal);
      checkedMs = wallNow();
      // A hot reload closes only the job.
      if (signal.aborted || this.#job?.next() === undefined) break;
      if (!(await this.#status().then(isNeeded, () => false))) continue;
      // A due time from a wrong clock would hide the failure from the alert.
      if (!(await this.#tryIf(isNeeded, signal))) await this.#recordDueTime().catch(() => undefined);
    }
    this.#scope.detach();
  }

  /** Whether cron skips the next scheduled time, because its record is in the future. */
  #isSuspended(): boolean {
    return (this.#job?.next()?.getTime() ?? 0) > (this.#plan.next(wallNow()) ?? Infinity);
  }

  async #status(): Promise<BackupStatus> {
    return (await statusIn(this.#peer).get(backupStatusKey))?.value ?? {};
  }

  /** @returns false after a failure, which it reports */
  async #tryIf(isNeeded: (status: BackupStatus) => boolean, signal: AbortSignal): Promise<boolean> {
    try {
      await this.#attempt(signal, isNeeded);
      return true;
    } catch (error) {
      this.#warn('a scheduled backup failed, and is retried', error, signal);
      return false;
    }
  }

  /** One run, under the mutex that keeps scheduled runs, retries and calls of `run()` apart. */
  async #attempt(outer: AbortSignal, isNeeded?: (status: BackupStatus) => boolean): Promise<StoredBackup | undefined> {
    const abort = new AbortController();
    const { signal } = abort;
    const abortWith = (cause: AbortSignal): (() => void) => {
      if (cause.aborted) abort.abort(cause.reason);
      return onceAborted(cause, () => abort.abort(cause.reason));
    };
    const listeners = [outer, this.#scope.signal].map(abortWith);
    const locked = async (lock: { kv: AnyKv; signal: AbortSignal }): Promise<StoredBackup | undefined> => {
      listeners.push(abortWith(lock.signal));
      return isNeeded?.(await this.#status()) === false ? undefined : this.#backUp(statusIn(lock.kv), signal);
    };
    try {
      return await createLocks(this.#peer).mutex(recipeName).run(locked, { signal });
    } catch (error) {
      throw this.#scope.closed ? new CoterieError('ERR_CLOSED', { message: 'the backups are closed' }) : error;
    } finally {
      for (const unlisten of listeners) unlisten();
    }
  }

  async #backUp(fenced: Kv<string, BackupStatus>, signal: AbortSignal): Promise<StoredBackup> {
    const status = await this.#status();
    const folder = await folderOf(this.#peer, this.#plan.destination, signal);
    const run: Run = {
      ...this.#plan,
      peer: this.#peer,
      temporaryDisk: this.#temporaryDisk,
      status,
      isKnownFolder: folder !== undefined && isKnown(folder, status),
      record: (fields) => fenced.update(backupStatusKey, (stored) => ({ ...stored, ...fields }), { signal }),
      step: (what, step) => this.#watchdog.run(what, signal, step),
      cleanupFailed: (error) => this.#warn('old files remain at the destination of the backups', error, signal),
      advise: (message, remedy) => loggerOf(this.#peer)?.warn({ warning: 'BACKUP', remedy }, message),
    };
    const backup = await takeBackup(run).catch(async (error: unknown) => {
      await run.record({ failedMs: wallNow() }).catch(() => undefined);
      throw error;
    });
    const times = { lastMs: backup.wallMs, dueMs: this.#plan.next(backup.wallMs), failedMs: undefined };
    await run.record({ ...times, ...(folder && remembered(folder, status)) });
    await prune(run, backup).catch(run.cleanupFailed);
    return backup;
  }

  #warn(message: string, error: unknown, signal: AbortSignal): void {
    if (signal.aborted || hasCode(error, 'ERR_CLOSED')) return;
    loggerOf(this.#peer)?.warn({ warning: 'BACKUP', error: String(error) }, message);
  }
}

/** A time far in the future comes from a wrong clock, and must not delay a retry. */
const isRecent = (wallMs: number): boolean => Math.abs(wallNow() - wallMs) <= standInMs;

const isOverdue = (status: BackupStatus | undefined): boolean => (status?.dueMs ?? Infinity) <= wallNow();
