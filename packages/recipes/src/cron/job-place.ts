import { keyOf } from '../kernel/names.js';
import type { Queue } from '../kernel/queue.js';

/** The keys of a job. */
export interface JobPlace {
  /** The prefix of its state and its runs. */
  readonly prefix: string;
  readonly stateKey: string;
  /** Runs that have not ended. */
  readonly runs: Queue;
  /** The prefix of the keys of processes that have scheduled it. No escaped name contains `%p`. */
  readonly participants: string;
}

/** @throws CoterieError ERR_INVALID_ARGUMENT */
export function placeOfJob(name: string): JobPlace {
  const prefix = `${keyOf('cron', name)}/`;
  // Every entry holds, because the write that created it has already decided who runs.
  const runs: Queue = { name: `job '${name}'`, prefix: `${prefix}run/`, rule: ({ entries }) => entries };
  return { prefix, stateKey: `${prefix}state`, runs, participants: `${keyOf('cron', name)}%participants/` };
}
