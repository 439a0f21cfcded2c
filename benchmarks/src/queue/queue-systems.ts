import type { Queue as BullQueue } from 'bullmq';
import type { Queue } from 'coterie';
import { openKv, type StoreOptions } from '../groups/deployed-process.js';

/** A job's number, and in the latency rows the machine's time of its `add`. */
export interface JobData {
  readonly n: number;
  readonly addedMs?: number;
}

/** A worker that is connected, and takes no job before `start`. */
export interface PreparedWorker {
  start(): void;
  close(): Promise<unknown>;
}

/** What the suite needs of one queue. */
export interface MeasuredQueue {
  add(data: JobData): Promise<unknown>;
  addBulk(jobs: readonly JobData[]): Promise<unknown>;
  /** The number of stored jobs that have not completed. */
  unfinished(): Promise<number>;
  prepare(concurrency: number, handler: (data: JobData) => void): Promise<PreparedWorker>;
}

/** The queues of one system, as one process sees them. */
export interface QueueSystem {
  open(name: string): Promise<MeasuredQueue>;
  close(): Promise<unknown>;
}

const total = (counts: readonly number[]): number => counts.reduce((sum, count) => sum + count, 0);

function measured(queue: Queue<JobData>): MeasuredQueue {
  return {
    add: (data) => queue.add(data),
    addBulk: (jobs) => queue.addBulk(jobs.map((data) => ({ data }))),
    async unfinished() {
      const { waiting, delayed, active, failed } = await queue.counts();
      return waiting + delayed + active + failed;
    },
    prepare(concurrency, handler) {
      let worker: ReturnType<typeof queue.process> | undefined;
      return Promise.resolve({
        start() {
          worker = queue.process((job) => Promise.resolve(job.data).then(handler), { concurrency });
        },
        close: () => Promise.resolve(worker?.close()),
      });
    },
  };
}

/** Queues on the member that this process embeds. */
export async function coterieQueues(options: StoreOptions): Promise<QueueSystem> {
  const { coterie, kv } = await openKv(options);
  return {
    open: (name) => Promise.resolve(measured(coterie.createQueue<JobData>(kv, { name }))),
    close: () => kv.close(),
  };
}

/** BullMQ with its defaults, except that it deletes completed jobs, as Coterie does. */
export async function bullQueues(port: number): Promise<QueueSystem> {
  // Loaded here, so that it adds nothing to the memory of Coterie's processes.
  const bullmq = await import('bullmq');
  const connection = { host: '127.0.0.1', port };
  const queues: BullQueue<JobData>[] = [];
  return {
    async open(name) {
      const queue = new bullmq.Queue<JobData>(name, { connection, defaultJobOptions: { removeOnComplete: true } });
      queues.push(queue);
      await queue.waitUntilReady();
      return {
        add: (data) => queue.add('job', data),
        addBulk: (jobs) => queue.addBulk(jobs.map((data) => ({ name: 'job', data }))),
        unfinished: async () =>
          total(Object.values(await queue.getJobCounts('waiting', 'delayed', 'active', 'failed'))),
        async prepare(concurrency, handler) {
          const settings = { connection, concurrency, autorun: false };
          const worker = new bullmq.Worker<JobData>(name, (job) => Promise.resolve(job.data).then(handler), settings);
          await worker.waitUntilReady();
          // A worker's error ends the process, and with it the suite.
          return { start: () => void worker.run(), close: () => worker.close() };
        },
      };
    },
    close: () => Promise.all(queues.map((queue) => queue.close())),
  };
}
