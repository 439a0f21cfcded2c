import { setTimeout as sleep } from 'node:timers/promises';
import { createQueue, type AnyKv, type Queue } from 'coterie';
import { cycling, growthCase, inTurn, type GrowthCase, type Round, type Scene } from './growth-case.js';

const documented = 'docs/recipes/queues.md';
const hourMs = 3_600_000;
const pollMs = 20;

const queueOf = (kv: AnyKv, name = 'jobs'): Queue<unknown> => createQueue(kv, { name });
const addMany = (queue: Queue<unknown>, jobs: number, job: { delayMs?: number } = {}) =>
  queue.addBulk(Array.from({ length: jobs }, (_, n) => ({ data: n, ...job })));

/** A handler, and a way to wait until it has been called a number of times. */
function counting(): { handler: () => void; calls: (count: number) => Promise<void> } {
  let left = 0;
  let done = (): void => undefined;
  return {
    handler() {
      if (--left === 0) done();
    },
    calls(count) {
      left = count;
      return new Promise((resolve) => (done = resolve));
    },
  };
}

/** A round in which a new worker drains a backlog. Closing it waits for the last completions. */
function draining({ peer, untimed }: Scene, jobs: number, concurrency = 16): Round {
  const queue = queueOf(peer);
  const { handler, calls } = counting();
  return async () => {
    await untimed(() => addMany(queue, jobs));
    const handled = calls(jobs);
    const worker = queue.process(handler, { concurrency });
    await handled;
    await worker.close();
    return jobs;
  };
}

/** A round that adds one job at a time to the queues in turn, and waits until one of the idle workers runs it. */
function arriving({ own }: Scene, queues: readonly Queue<unknown>[], served = queues, data: unknown = 0): Round {
  const { handler, calls } = counting();
  for (const queue of served) own(queue.process(handler));
  return () => inTurn(20, (n) => Promise.all([calls(1), queues[n % queues.length]!.add(data)]));
}

/** Part of a setup, where `untimed` would start the meter. */
const completeJobs = (scene: Scene) => draining({ ...scene, untimed: (work) => work() }, scene.size, 64)();

async function withFailedJobs({ peer, size }: Scene): Promise<Queue<unknown>> {
  const silent = (): void => undefined;
  const logger = { debug: silent, info: silent, warn: silent, error: silent };
  const queue = createQueue(peer, { name: 'jobs', logger });
  await addMany(queue, size);
  const worker = queue.process(() => Promise.reject(new Error('failed on purpose')), { concurrency: 64 });
  while ((await queue.counts()).failed < size) await sleep(pollMs);
  await worker.close();
  return queue;
}

export const queueCases: readonly GrowthCase[] = [
  growthCase('queue-add-backlog', 'add', 1_000, async ({ peer, size }) => {
    const queue = queueOf(peer);
    await addMany(queue, size);
    return cycling(size, (n) => queue.add(n));
  }),
  growthCase('queue-get-backlog', 'get', 1_000, async ({ peer, size }) => {
    const queue = createQueue(peer, { name: 'jobs', resultRetentionMs: hourMs });
    const jobs = await addMany(queue, size);
    // From the end, which a search would reach last.
    return cycling(size, (n) => queue.get(jobs[size - 1 - n]!.id));
  }),
  growthCase('queue-backlog', 'run a job', 500, (scene) => draining(scene, scene.size)),
  growthCase('queue-history', 'add and run, after completed jobs', 500, async (scene) => {
    await completeJobs(scene);
    return arriving(scene, [queueOf(scene.peer)]);
  }),
  growthCase('queue-delayed', 'run a job beside delayed ones', 500, async (scene) => {
    await addMany(queueOf(scene.peer), scene.size, { delayMs: hourMs });
    return draining(scene, 500);
  }),
  growthCase('queue-due', 'add and run, all due together', 200, ({ peer, size, own }) => {
    const queue = queueOf(peer);
    const { handler, calls } = counting();
    own(queue.process(handler, { concurrency: 16 }));
    return async () => {
      await Promise.all([calls(size), addMany(queue, size, { delayMs: 100 })]);
      return size;
    };
  }),
  growthCase('queue-concurrency', 'run a job', 20, (scene) => draining(scene, 1_000, scene.size)),
  {
    name: 'queue-idle-workers',
    operation: 'add and run',
    size: 2,
    documented,
    async prepare(scene) {
      const served = (await scene.clients(scene.size)).map((client) => queueOf(client));
      return arriving(scene, [queueOf(scene.peer)], served);
    },
  },
  growthCase('queue-queues', 'add and run, beside idle queues', 20, (scene) => {
    const all = Array.from({ length: scene.size }, (_, n) => queueOf(scene.peer, `jobs-${n}`));
    return arriving(scene, all.slice(0, 1), all);
  }),
  growthCase('queue-failed', 'run a job beside failed ones', 200, async (scene) => {
    await withFailedJobs(scene);
    return draining(scene, 500);
  }),
  growthCase('queue-failed-page', 'list 100 failed jobs', 200, async (scene) => {
    const queue = await withFailedJobs(scene);
    return () => inTurn(10, () => queue.failed());
  }),
  {
    name: 'queue-counts',
    operation: 'count the jobs',
    size: 500,
    documented,
    async prepare({ peer, size }) {
      const queue = queueOf(peer);
      await addMany(queue, size);
      return () => inTurn(10, () => queue.counts());
    },
  },
  growthCase('queue-counts-limit', 'count up to 100 jobs', 500, async ({ peer, size }) => {
    const queue = queueOf(peer);
    await addMany(queue, size);
    return () => inTurn(10, () => queue.counts({ limit: 100 }));
  }),
  growthCase('queue-list', 'list 100 waiting jobs', 500, async ({ peer, size }) => {
    const queue = queueOf(peer);
    await addMany(queue, size);
    return () => inTurn(10, () => queue.list('waiting'));
  }),
  growthCase('queue-drain', 'remove a job with drain', 1_000, ({ peer, size, untimed }) => async () => {
    const queue = queueOf(peer);
    await untimed(() => addMany(queue, size));
    return queue.drain();
  }),
  growthCase('queue-counts-history', 'count, after completed jobs', 500, async (scene) => {
    await completeJobs(scene);
    const queue = queueOf(scene.peer);
    return () => inTurn(10, () => queue.counts());
  }),
  growthCase('queue-job-size', 'add and run, per KiB', 20, (scene) => {
    const queues = [queueOf(scene.peer)];
    const round = arriving(scene, queues, queues, 'x'.repeat(scene.size * 1024));
    return async () => (await round()) * scene.size;
  }),
];
