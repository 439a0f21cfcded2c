import { createQueue, type QueueJob, type QueueOptions } from '../../src/index.js';
import type { Process } from '../world.js';

export const upTo = (count: number) => [...Array(count).keys()];

export const jobs = (count: number) => upTo(count).map((data) => ({ data }));

export const queueIn = <T = unknown>({ kv, clock }: Pick<Process, 'kv' | 'clock'>, opts?: Partial<QueueOptions>) =>
  createQueue<T>(kv, { name: 'q', clock, ...opts });

export const counted = (counts: object) => ({ waiting: 0, delayed: 0, active: 0, failed: 0, ...counts });

/** A handler whose jobs run until the test ends them. */
export function held<T>() {
  const runs: { job: QueueJob<T>; finish(): void; fail(error: unknown): void }[] = [];
  const handler = (job: QueueJob<T>) => new Promise<void>((finish, fail) => void runs.push({ job, finish, fail }));
  return { runs, handler };
}
