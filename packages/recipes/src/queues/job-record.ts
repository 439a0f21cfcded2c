import type { AnyOp, Kv, QueueMeter, TraceContext } from '@coterie/kv';
import { jobPriority } from '@coterie/kv/commands';
import type { Background } from '../kernel/background.js';
import { escaped } from '../kernel/names.js';
import type { Loop } from '../kernel/retry.js';
import type { Retries } from './queue-options.js';

/**
 * One queue in one store. Its keys, behind `prefix`:
 *
 * - `waiting/`, `delayed/`, `running/`: jobs, under the keys that `jobKey` describes
 * - `failed/<id>/<revision><index><priority>`: failed jobs, with their retention as the TTL
 * - `ids/<id>`: the ids that the application gave to unfinished jobs, and with a result retention all ids. Its revision
 *   and value, the priority, locate the job
 * - `results/<id>`: how the id's newest job ended, with its retention as the TTL
 * - `progress/<priority><revision><index>`: the progress of a running job, on its worker's lease
 * - `waiting-paused`: exists while the queue is paused
 */
export interface QueuePlace extends Background {
  /** With text keys and values. */
  readonly kv: Kv;
  readonly name: string;
  readonly prefix: string;
  readonly member: string | undefined;
  readonly namespace: string;
  readonly meter: QueueMeter;
  readonly resultRetentionMs: number | undefined;
}

const priorityDigits = 6;
const indexDigits = 4;

/** Sorts right before the waiting jobs, so that one read or watch covers both. */
export const pausedKey = ({ prefix }: QueuePlace): string => `${prefix}waiting-paused`;
export const idKey = ({ prefix }: QueuePlace, id: string): string => `${prefix}ids/${escaped(id)}`;
export const putId = (place: QueuePlace, id: string, priority: number): AnyOp =>
  place.kv.op.put(idKey(place, id), String(priority));
export const resultKey = ({ prefix }: QueuePlace, id: string): string => `${prefix}results/${escaped(id)}`;
export const progressKey = ({ prefix }: QueuePlace, order: string): string => `${prefix}progress/${order}`;
export const failedPrefix = ({ prefix }: QueuePlace, id: string): string => `${prefix}failed/${escaped(id)}/`;
/** Failed jobs of one id sort by age, so the priority comes last. */
export const failedKey = (place: QueuePlace, id: string, order: string): string =>
  failedPrefix(place, id) + order.slice(priorityDigits) + order.slice(0, priorityDigits);
export const priorityOfFailed = (key: string): number => jobPriority(key.slice(-priorityDigits)) || 0;
/** The revision that added a job, or put it at the end of the queue for another attempt. */
export const revisionOfOrder = (order: string): number =>
  Number.parseInt(order.slice(priorityDigits, -indexDigits), 16);

/** What is stored beside a job's data. */
export interface JobHead extends Retries {
  /** The attempts that have failed. */
  readonly used?: number | undefined;
  /** Whether the job has a key in `ids/`. */
  readonly unique?: true | undefined;
  /** Its producer's `resultRetentionMs`, for workers that have none. */
  readonly resultMs?: number | undefined;
  /** How often it was started in isolation and did not end. See `isolation.ts`. */
  readonly strikes?: number | undefined;
  readonly trace?: TraceContext | undefined;
  /** The start of the error that caused its latest retry. Only `error` marks a job as failed. */
  readonly lastError?: string | undefined;
  readonly failedAt?: number | undefined;
  readonly error?: string | undefined;
  readonly stack?: string | undefined;
}

/** A job's value. `text` is its data as JSON, which is never encoded again, because a handler may change the object. */
export interface JobRecord {
  readonly head: JobHead;
  readonly text: string;
}

/** Trailing spaces of a new job. Its counters and the start of an error then fit when the store is full. */
const reserve = ' '.repeat(96);
const dataField = ',"data":';

/** One JSON object, with the data last. */
export const encodeJob = ({ head, text }: JobRecord): string =>
  `${JSON.stringify(head).slice(0, -1)}${dataField}${text}}`;

/** More of them, for the shortest record of a failure in `results/`. */
export const failureRecordBytes = 96;

export const encodeNewJob = (record: JobRecord): string =>
  encodeJob(record) + reserve + (record.head.resultMs === undefined ? '' : ' '.repeat(failureRecordBytes));

/** Fills a value up to the size of the one that it replaces, so that the reserve is kept. */
export const paddedLike = (value: string, before: string): string =>
  value + ' '.repeat(Math.max(0, Buffer.byteLength(before) - Buffer.byteLength(value)));

/** Any other value, which only a plain put can have stored, decodes as a job with an `error`. */
export function decodeJob(value: string): JobRecord {
  try {
    // Within a JSON string the quotes would be escaped, so the first match is the field.
    const at = value.indexOf(dataField);
    const head = JSON.parse(`${value.slice(0, at)}}`) as JobHead;
    if (at > 0 && head.attempts >= 1 && head.backoffMs.length === 2)
      return { head, text: value.trimEnd().slice(at + dataField.length, -1) };
  } catch {
    // Reported below.
  }
  const head: JobHead = { attempts: 1, backoffMs: [0, 0], error: 'the stored value is not a job' };
  return { head, text: JSON.stringify(value.slice(0, 1_000)) };
}

/** A retry loop of a queue. */
export function loopOf({ clock, logger, name }: QueuePlace, what: string, signal: AbortSignal): Loop {
  return { clock, logger, signal, what, fields: { queue: name } };
}
