import type { JobPolicy } from './job-options.js';
import type { Times } from './times.js';

/** A run that was begun and has not ended. */
export interface RunningRun {
  /** When it was due. */
  readonly at: number;
  readonly by: string;
}

/** When a job is due. */
export interface Schedule {
  readonly expression: string;
  readonly tz?: string | undefined;
}

export function sameSchedule(a: Schedule, b: Schedule): boolean {
  return a.expression === b.expression && a.tz === b.tz;
}

/** What the store has of a job. */
export interface JobState extends Schedule {
  /** Up to here all runs were begun, or were left out. */
  readonly last: number;
  readonly running: readonly RunningRun[];
  /** The schedule was set by a process with a participant key. Release 0.2.0 writes neither. */
  readonly announced?: true;
  readonly removed?: true;
}

/** The last value of a state before `remove()` deletes it. No process has this expression, so none starts a run. */
export const removedState: JobState = { expression: '', last: 0, running: [], removed: true };

/** What is to be done for a job. */
export type Due =
  | { readonly what: 'run'; readonly at: number }
  /** Its process is gone. */
  | { readonly what: 'lost'; readonly run: RunningRun };

/**
 * What is to be done next. It depends on what the store has and on the time alone, so all processes come to the same
 * answer, and the store lets one of them act on it.
 *
 * @param alive when the runs were due that somebody holds
 */
export function dueOf(
  { last, running }: JobState,
  alive: ReadonlySet<number>,
  times: Times,
  policy: JobPolicy,
  nowMs: number,
): Due | undefined {
  const run = running.find(({ at }) => !alive.has(at));
  if (run !== undefined) return { what: 'lost', run };
  if (policy.overlap === 'forbid' && alive.size > 0) return undefined;
  if ((times.next(last) ?? Infinity) > nowMs) return undefined;
  const due = times.latest(1 + policy.catchUp, nowMs).filter((at) => at > last);
  const [newest] = due;
  const inTime = newest !== undefined && nowMs - newest <= policy.startDeadlineMs;
  const missed = inTime ? due.slice(1) : due;
  // One run for all that were missed: where the newest is in time, that is the one.
  const wanted = policy.catchUp === 1 && inTime ? [] : missed.slice(0, policy.catchUp);
  // The oldest first, so that they run in their order.
  const at = wanted.at(-1) ?? (inTime ? newest : undefined);
  return at === undefined ? undefined : { what: 'run', at };
}
