/*
 * The keys of queued jobs, which apply numbers and moves (ADR 0008):
 *
 *     <queue>/<state>/<priority><revision><index>/<id>/<lost leases>.job
 *
 * The states have names of equal length, so that a move needs no space in a full store. This format is part of feature
 * level 7.
 */
import type { BinaryKey, KeyRange } from './binary-key.js';
import { prefixRange } from './key-range.js';

/** Where a job is. A delayed job has a TTL, and a running one is attached to its worker's lease. */
export type JobState = 'waiting' | 'delayed' | 'running';

/** The parts of a job's key. */
export interface JobKey {
  /** Ends with a slash. */
  readonly queue: string;
  readonly state: JobState;
  /** 24 hexadecimal digits, in whose order jobs are claimed. */
  readonly order: string;
  /** Has no slash. */
  readonly id: string;
  /** How many leases ended while the job was running, up to 9. */
  readonly losses: number;
}

const pattern = /\/(waiting|delayed|running)\/([0-9a-f]{24})\/([^/]+)\/([0-9])\.job$/;
const digits = { priority: 6, revision: 14, index: 4 } as const;
const lossesMax = 9;
const waiting = 'waiting/';

const hex = (n: number, length: number): string => n.toString(16).padStart(length, '0');

/** Returns undefined for any other key. */
export function parseJobKey(key: string): JobKey | undefined {
  const match = key.endsWith('.job') ? pattern.exec(key) : null;
  if (match === null) return undefined;
  const [, state, order, id, losses] = match as unknown as [string, JobState, string, string, string];
  return { queue: key.slice(0, match.index + 1), state, order, id, losses: Number(losses) };
}

export const jobKey = ({ queue, state, order, id, losses }: JobKey): string =>
  `${queue}${state}/${order}/${id}/${losses}.job`;

/** The `order` of a job that is not numbered yet. */
export const jobOrder = (priority: number, revision = 0, index = 0): string =>
  hex(priority, digits.priority) + hex(revision, digits.revision) + hex(index, digits.index);

export const jobPriority = (order: string): number => Number.parseInt(order.slice(0, digits.priority), 16);

/** The key that an enqueuing put writes. @param index how many changes its revision has before it */
export function numberedKey(key: BinaryKey, revision: number, index: number): BinaryKey {
  const job = parseJobKey(key)!;
  return jobKey({ ...job, order: jobOrder(jobPriority(job.order), revision, index) });
}

/** Whether a range is exactly the waiting jobs of one queue. Only such a range can be claimed. */
export function isClaimable({ start, end }: KeyRange): boolean {
  return start.endsWith(`/${waiting}`) && end === prefixRange(start).end;
}

/** Where a claim of `range` moves one of its keys. */
export function claimedKey({ start }: KeyRange, key: BinaryKey): BinaryKey {
  return `${start.slice(0, -waiting.length)}running/${key.slice(start.length)}`;
}

/** Where a key moves when its lease ends. Undefined if it is only deleted. */
export function returnedKey(key: BinaryKey): BinaryKey | undefined {
  const job = parseJobKey(key);
  if (job === undefined || job.state === 'waiting') return undefined;
  const losses = job.state === 'running' ? Math.min(lossesMax, job.losses + 1) : job.losses;
  return jobKey({ ...job, state: 'waiting', losses });
}
