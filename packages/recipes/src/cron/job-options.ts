import { invalidWrite } from '@coterie/errors';
import { checkDuration } from '../kernel/arguments.js';

/** Options of a cron job. */
export interface JobOptions {
  /**
   * The expression's time zone, such as `Europe/Berlin`. Default: the zone that is stored with the job. That is the
   * `tz` of another live process, or else the own zone of one of the job's processes.
   */
  tz?: string | undefined;
  /**
   * How to handle missed runs, which could not start in time or were overtaken by a later run.
   *
   * - `'skip'` (default): drop them.
   * - `'once'`: run the latest one.
   * - `{ catchUp: n }`: run the latest `n` (at most 100), one after another.
   */
  misfire?: 'skip' | 'once' | { catchUp: number } | undefined;
  /**
   * What happens when a run is due while another is in progress.
   *
   * - `'forbid'` (default): it waits. When the active run ends, the latest due run starts if `startDeadlineMs` allows.
   *   Earlier ones count as missed.
   * - `'allow'`: both run concurrently.
   * - `'replace'`: it starts. The old run's signal aborts, and its writes are refused.
   */
  overlap?: 'forbid' | 'allow' | 'replace' | undefined;
  /**
   * What happens to a run whose process crashes, or that stops early because its process is closing.
   *
   * - `'before'` (default): at most once. The run counts as failed.
   * - `'after'`: at least once. Another process repeats the run with the same id.
   */
  claim?: 'before' | 'after' | undefined;
  /** How late a run may start before it counts as missed, in ms. Default 60,000. */
  startDeadlineMs?: number | undefined;
}

export const jobOptions = ['tz', 'misfire', 'overlap', 'claim', 'startDeadlineMs'] as const;

/** Checked {@link JobOptions}. */
export interface JobPolicy {
  /** How many of the missed runs are run. */
  readonly catchUp: number;
  readonly overlap: 'forbid' | 'allow' | 'replace';
  readonly again: boolean;
  readonly startDeadlineMs: number;
}

const catchUpMax = 100;
const defaultDeadlineMs = 60_000;

/** @throws CoterieError ERR_INVALID_ARGUMENT */
export function policyOf(opts: JobOptions = {}): JobPolicy {
  const { misfire = 'skip', overlap = 'forbid', claim = 'before', startDeadlineMs = defaultDeadlineMs } = opts;
  if (!['forbid', 'allow', 'replace'].includes(overlap))
    throw invalidWrite('overlap', "must be 'forbid', 'allow' or 'replace'");
  if (claim !== 'before' && claim !== 'after') throw invalidWrite('claim', "must be 'before' or 'after'");
  checkDuration(startDeadlineMs, 'startDeadlineMs');
  return { catchUp: caughtUp(misfire), overlap, again: claim === 'after', startDeadlineMs };
}

function caughtUp(misfire: NonNullable<JobOptions['misfire']>): number {
  if (misfire === 'skip') return 0;
  if (misfire === 'once') return 1;
  const count: unknown = (misfire as { catchUp?: unknown } | null)?.catchUp;
  if (typeof count === 'number' && Number.isSafeInteger(count) && count >= 1 && count <= catchUpMax) return count;
  throw invalidWrite('misfire', `must be 'skip', 'once' or { catchUp } from 1 to ${catchUpMax}`);
}
