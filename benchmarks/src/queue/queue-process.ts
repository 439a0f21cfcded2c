// A process of the queue suite: it embeds a member, or is a client of Redis.
import { setTimeout as sleep } from 'node:timers/promises';
import { obeyOrders, type ProcessOptions } from '../groups/deployed-process.js';
import { inTurn } from '../growth/growth-case.js';
import { machineMs } from '../machine-ms.js';
import { bullQueues, coterieQueues, type JobData, type MeasuredQueue, type PreparedWorker } from './queue-systems.js';

/** How jobs are added: by `width` closed loops, in bulks of `bulk`, or with their time after a pause of `gapMs`. */
export type Adding = { readonly width: number } | { readonly bulk: number } | { readonly gapMs: number };

/** A request to the process. `open` selects the queue of the following ones. */
export type Order =
  | { readonly type: 'open'; readonly queue: string }
  | { readonly type: 'add'; readonly jobs: number; readonly how: Adding }
  | { readonly type: 'prepare'; readonly jobs: number; readonly concurrency: number }
  | { readonly type: 'start' | 'ended' | 'stop' | 'unfinished' | 'close' };

/** In bytes. The heap is that of the main thread, including garbage. */
export interface Memory {
  readonly rssBefore: number;
  readonly rss: number;
  readonly heap: number;
}

/** What a worker has done between `start` and `stop`. */
export interface Work {
  /** The number of each job that the handler received. */
  readonly handled: number[];
  readonly latenciesMs: number[];
  readonly memory: Memory;
}

const memorySampleMs = 50;

const options = JSON.parse(process.argv[2] ?? '{}') as ProcessOptions;
const system = await ('redisPort' in options ? bullQueues(options.redisPort) : coterieQueues(options));
let queue: MeasuredQueue;
let worker: PreparedWorker;
let handled: number[] = [];
let latenciesMs: number[] = [];
let memory: Memory = { rssBefore: 0, rss: 0, heap: 0 };
let sampler: NodeJS.Timeout | undefined;
/** When the queue was found empty. Only the process that ran the last job sets it. */
let endedMs: number | undefined;

async function add(jobs: number, how: Adding): Promise<void> {
  if ('width' in how) {
    await inTurn(jobs, (n) => queue.add({ n }), how.width);
  } else if ('bulk' in how) {
    for (let first = 0; first < jobs; first += how.bulk)
      await queue.addBulk(Array.from({ length: Math.min(how.bulk, jobs - first) }, (_, i) => ({ n: first + i })));
  } else {
    for (let n = 0; n < jobs; n++) {
      await sleep(how.gapMs);
      await queue.add({ n, addedMs: machineMs() });
    }
  }
}

/** A handler returns before its completion is committed, so only the store can tell when the work is done. */
async function awaitEmpty(): Promise<void> {
  while ((await queue.unfinished()) > 0) await sleep(1);
  endedMs = machineMs();
}

function handle({ n, addedMs }: JobData, jobs: number): void {
  if (addedMs !== undefined) latenciesMs.push(machineMs() - addedMs);
  handled.push(n);
  // Jobs start in order, so counting does not compete with the rest of the backlog.
  if (n === jobs - 1) void awaitEmpty();
}

function sampleMemory(): void {
  const { rss, heapUsed } = process.memoryUsage();
  memory = { ...memory, rss: Math.max(memory.rss, rss), heap: Math.max(memory.heap, heapUsed) };
}

async function obey(order: Order): Promise<unknown> {
  switch (order.type) {
    case 'open':
      queue = await system.open(order.queue);
      return undefined;
    case 'add': {
      const beganMs = machineMs();
      await add(order.jobs, order.how);
      return machineMs() - beganMs;
    }
    case 'prepare':
      [handled, latenciesMs, endedMs] = [[], [], undefined];
      worker = await queue.prepare(order.concurrency, (data) => handle(data, order.jobs));
      return undefined;
    case 'start': {
      memory = { rssBefore: process.memoryUsage.rss(), rss: 0, heap: 0 };
      sampler = setInterval(sampleMemory, memorySampleMs);
      const beganMs = machineMs();
      worker.start();
      return beganMs;
    }
    case 'ended':
      return endedMs;
    case 'stop':
      clearInterval(sampler);
      sampleMemory();
      await worker.close();
      return { handled, latenciesMs, memory } satisfies Work;
    case 'unfinished':
      return queue.unfinished();
    case 'close':
      return system.close();
  }
}

obeyOrders(obey);
