import { setTimeout as sleep } from 'node:timers/promises';
import { askAll } from '../groups/deployment.js';
import type { Worker } from '../load/worker.js';
import type { RecipeCase } from '../recipes/recipe.js';
import type { Adding, Memory, Order, Work } from './queue-process.js';

/** The result of one run: a rate or latencies. */
export interface Sample {
  readonly jobsPerSec?: number;
  readonly latenciesMs?: readonly number[];
  /** Of each process, while it drained. */
  readonly memory?: readonly Memory[];
}

type Measure = (processes: readonly Worker[], jobs: number) => Promise<Sample>;

/** A row that runs on one system at a time, because it waits between its jobs or measures memory. */
export interface QueueCase {
  readonly what: string;
  /** The size of a full run. */
  readonly jobs: number;
  readonly measure: Measure;
  readonly warmUp: Measure;
  /** A backlog row runs on Coterie only, with this multiple of `jobs`. */
  readonly backlogFactor?: number;
}

/** A row of rates, in which the systems alternate. */
export interface RateCase extends RecipeCase {
  /** The size of a turn. */
  readonly jobs: number;
}

const pollMs = 100;
const bulk = 1_000;
/** For new workers to find their queue empty and start waiting. */
const settleMs = 200;
let queues = 0;

const tell = <T>(processes: readonly Worker[], order: Order): Promise<T[]> => askAll<T>(processes, order);
const openQueue = (processes: readonly Worker[]) => tell(processes, { type: 'open', queue: `jobs-${queues++}` });

/** @throws Error unless `handled` has each number below `jobs` exactly once */
export function checkExactlyOnce(handled: readonly number[], jobs: number): void {
  const distinct = new Set(handled.filter((n) => n >= 0 && n < jobs)).size;
  if (distinct === jobs && handled.length === jobs) return;
  throw new Error(
    `of ${jobs} jobs, ${jobs - distinct} did not run, and there were ${handled.length - distinct} extra runs`,
  );
}

/** Waits until the last completion is committed, stops the workers, and checks their work. */
async function finish(workers: readonly Worker[], jobs: number): Promise<{ endedMs: number; work: Work[] }> {
  let endedMs: number | undefined;
  while (endedMs === undefined) {
    await sleep(pollMs);
    endedMs = (await tell<number | undefined>(workers, { type: 'ended' })).find((ms) => ms !== undefined);
  }
  const work = await tell<Work>(workers, { type: 'stop' });
  const handled = work.flatMap((each) => each.handled);
  checkExactlyOnce(handled, jobs);
  return { endedMs, work };
}

/** The processes take turns, because a member's distance to the log depends on whether it leads. */
function adding(how: Adding): Measure {
  return async (processes, jobs) => {
    const share = Math.ceil(jobs / processes.length);
    const added = share * processes.length;
    await openQueue(processes);
    let ms = 0;
    for (const producer of processes)
      ms += await producer.ask<number>({ type: 'add', jobs: share, how } satisfies Order);
    const stored = await processes[0]!.ask<number>({ type: 'unfinished' } satisfies Order);
    if (stored !== added) throw new Error(`${added} jobs were added, but ${stored} are stored`);
    return { jobsPerSec: (1_000 * added) / ms };
  };
}

function draining(concurrency: number): Measure {
  return async (processes, jobs) => {
    await openQueue(processes);
    await tell(processes.slice(0, 1), { type: 'add', jobs, how: { bulk } });
    await tell(processes, { type: 'prepare', jobs, concurrency });
    const beganMs = Math.min(...(await tell<number>(processes, { type: 'start' })));
    const { endedMs, work } = await finish(processes, jobs);
    return { jobsPerSec: (1_000 * jobs) / (endedMs - beganMs), memory: work.map(({ memory }) => memory) };
  };
}

/** Each process in turn adds jobs for idle workers in the other two. */
function arriving(gapMs: number): Measure {
  return async (processes, jobs) => {
    const share = Math.ceil(jobs / processes.length);
    const all: Work[] = [];
    for (const producer of processes) {
      const workers = processes.filter((other) => other !== producer);
      await openQueue(processes);
      await tell(workers, { type: 'prepare', jobs: share, concurrency: 1 });
      await tell(workers, { type: 'start' });
      await sleep(settleMs);
      await tell([producer], { type: 'add', jobs: share, how: { gapMs } });
      all.push(...(await finish(workers, share)).work);
    }
    return { latenciesMs: all.flatMap(({ latenciesMs }) => latenciesMs) };
  };
}

const warmArrivals: Measure = (processes, jobs) => arriving(1)(processes, Math.min(600, 20 * jobs));
// A short warm-up would slow the small backlog more than the large one, and so flatter their ratio.
const backlog = { what: 'drain, concurrency 64', jobs: 20_000, measure: draining(64), warmUp: draining(64) };

const oneAtATime = adding({ width: 1 });

/** A turn adds or drains a number of jobs, however long that takes. */
const rateCase = (what: string, jobs: number, inFlight: number, measure: Measure): RateCase => ({
  what,
  jobs,
  clients: () => inFlight,
  prepare: (processes, options) =>
    Promise.resolve(async ({ operations = options.jobs ?? jobs, serial }) => {
      if (operations === 0) return { operations, ms: 0 };
      const { jobsPerSec } = await (serial === true ? oneAtATime : measure)(processes, operations);
      return { operations, ms: (1_000 * operations) / jobsPerSec! };
    }),
});

/** The rows of rates by name. */
export const rateCases: Readonly<Record<string, RateCase>> = {
  'add-1': rateCase('add, one at a time', 300, 1, oneAtATime),
  'add-64': rateCase('add, 64 at a time', 4_500, 64, adding({ width: 64 })),
  'add-bulk': rateCase('addBulk of 1,000', 6_000, bulk, adding({ bulk })),
  'drain-1': rateCase('drain, concurrency 1', 300, 1, draining(1)),
  'drain-64': rateCase('drain, concurrency 64', 4_000, 64, draining(64)),
};

/** The other rows by name. */
export const queueCases: Readonly<Record<string, QueueCase>> = {
  latency: { what: 'add to handler, after 20 ms idle', jobs: 300, measure: arriving(20), warmUp: warmArrivals },
  // By then, a worker of Coterie has revoked its lease.
  'latency-cold': {
    what: 'add to handler, after 1.2 s idle',
    jobs: 15,
    measure: arriving(1_200),
    warmUp: warmArrivals,
  },
  'backlog-small': { ...backlog, backlogFactor: 1 },
  'backlog-large': { ...backlog, backlogFactor: 10 },
};
