// Queues and their workers through several handles with equal, missing and different options, against a model.
// COTERIE_FUZZ_SEED chooses the first seed, and COTERIE_HANDLE_RUNS the number of seeds.
import { markReloadable } from '@coterie/kv';
import { SeededRandom } from '@coterie/raft/testing';
import { expect, it } from 'vitest';
import { createRateLimiter, UnrecoverableError, type QueueOptions, type QueueWorker } from '../../src/index.js';
import { World, type Process } from '../world.js';
import { counted, queueIn, upTo } from './support.js';

const firstSeed = Number(process.env['COTERIE_FUZZ_SEED'] ?? 1);
const seeds = upTo(Number(process.env['COTERIE_HANDLE_RUNS'] ?? 24)).map((at) => firstSeed + at);

/** One to three processes. Some use a shared peer. */
function setUp(seed: number) {
  const world = new World();
  const random = new SeededRandom(seed);
  const processes = upTo(random.pick([1, 2, 3])).map((at) => world.process(`process ${at}`));
  for (const { kv } of processes) if (random.chance(0.5)) markReloadable(kv);
  const closeAll = () => Promise.all([...processes.map((each) => each.close()), world.pass(200)]);
  return { world, random, processes, closeAll };
}

/** Returns one handle each time, or a new one for each call. */
function keptOrNot<T>(random: SeededRandom, create: () => T): () => T {
  const kept = random.chance(0.5) ? create() : undefined;
  return () => kept ?? create();
}

function handlesOf(random: SeededRandom, processes: readonly Process[]) {
  return upTo(random.pick([2, 3])).map(() => {
    const process = random.pick(processes);
    const options: Partial<QueueOptions> = {
      attempts: random.pick([undefined, 2, 3]),
      resultRetentionMs: random.pick([undefined, 60_000, 120_000]),
      backoff: 0,
    };
    return { process, options, queue: keptOrNot(random, () => queueIn<number>(process, options)) };
  });
}

const circular: Record<string, unknown> = {};
circular['self'] = circular;

/** What a handler does, and what `result` then returns or the code with which it rejects. */
const endings: readonly { handle: () => unknown; answer: unknown; isRetried?: true }[] = [
  { handle: () => 'sent', answer: 'sent' },
  { handle: () => undefined, answer: undefined },
  { handle: () => 'x'.repeat(300_000), answer: 'ERR_RESULT_GONE' },
  { handle: () => circular, answer: 'ERR_RESULT_GONE' },
  { handle: () => Promise.reject(new Error('no paper')), answer: 'JOB_FAILED', isRetried: true },
  { handle: () => Promise.reject(new UnrecoverableError('ours')), answer: 'JOB_FAILED' },
  {
    handle: () => Promise.reject(Object.assign(new Error("BullMQ's"), { name: 'UnrecoverableError' })),
    answer: 'JOB_FAILED',
  },
];

it.each(seeds)('every handle gives the true outcome of a job: seed %i', async (seed) => {
  const { world, random, processes, closeAll } = setUp(seed);
  const handles = handlesOf(random, processes);
  const jobs = upTo(8).map(() => ({ ...random.pick(endings), adder: random.pick(handles), runs: 0, isKept: false }));
  for (const { queue, options } of handles.slice(random.nextInt(handles.length)))
    queue().process(({ data }) => {
      const job = jobs[data]!;
      job.runs++;
      job.isKept = (options.resultRetentionMs ?? job.adder.options.resultRetentionMs) !== undefined;
      return job.handle();
    });
  const ids: string[] = [];
  for (const [data, { adder }] of jobs.entries())
    ids.push((await adder.queue().add(data, { id: random.pick([undefined, `job ${data}`]) })).id);
  await world.pass(500);
  for (const [at, { adder, answer, isRetried, isKept, runs }] of jobs.entries()) {
    expect(runs, `the runs of job ${at}`).toBe(isRetried ? (adder.options.attempts ?? 1) : 1);
    for (const { queue } of handles) {
      const result = queue().result(ids[at]!);
      expect(await result.catch((error: unknown) => (error as { code: string }).code)).toBe(
        isKept ? answer : 'ERR_RESULT_GONE',
      );
    }
  }
  await closeAll();
});

it.each(seeds)("no handle stores a job of BullMQ's add(name, data, options): seed %i", async (seed) => {
  const { world, random, processes } = setUp(seed);
  for (const { queue } of handlesOf(random, processes)) {
    const add = queue().add as (...args: unknown[]) => Promise<unknown>;
    const added = add('mail', random.pick([{ id: 'ann' }, {}, undefined]), random.pick([{ delay: 5 }, {}]));
    await expect(added).rejects.toMatchObject({ code: 'ERR_INVALID_ARGUMENT', outcome: 'not-applied' });
  }
  expect(await world.keys()).toEqual([]);
});

it.each(seeds)('a worker closes others only if it is asked to: seed %i', async (seed) => {
  const { world, random, processes, closeAll } = setUp(seed);
  const handles = handlesOf(random, processes);
  const sharedHandler = () => undefined;
  const workers: { place: unknown; worker: QueueWorker; isReplaced: boolean }[] = [];
  const closed = new Set<QueueWorker>();
  for (let step = 0; step < 8; step++) {
    const { process, queue } = random.pick(handles);
    const isOtherQueue = random.chance(0.2);
    const place = `${processes.indexOf(process)} ${isOtherQueue}`;
    const replace = random.pick([undefined, undefined, false, true]);
    const handle = isOtherQueue ? queueIn(process, { name: 'other' }) : queue();
    const worker = handle.process(random.chance(0.3) ? sharedHandler : () => step, { replace });
    void worker.closed.then(() => closed.add(worker));
    for (const older of workers) older.isReplaced ||= replace === true && older.place === place;
    workers.push({ place, worker, isReplaced: false });
    if (random.chance(0.6)) await world.settle();
  }
  await world.settle();
  expect(workers.map(({ worker }) => closed.has(worker))).toEqual(workers.map(({ isReplaced }) => isReplaced));
  await closeAll();
});

it.each(seeds)('the workers of all queues share the rate of a limiter, and of no other: seed %i', async (seed) => {
  const { world, random, processes, closeAll } = setUp(seed);
  const [producer, passedMs] = [world.process('producer'), 3_000];
  const limits = upTo(random.pick([2, 3])).map(() => {
    const process = random.pick(processes);
    const options = { name: random.pick(['smtp', 'smtp', 'sms']), rate: random.pick([4, 4, 6]) };
    const burst = random.pick([undefined, 2]);
    const create = () => createRateLimiter(process.kv, { ...options, burst, clock: process.clock });
    return { ...options, burst: burst ?? options.rate, process, limiter: keptOrNot(random, create) };
  });
  const queues = ['welcome', 'invoices', 'smtp'];
  for (const name of queues) await queueIn(producer, { name }).addBulk(upTo(60).map((data) => ({ data })));
  const starts: string[] = [];
  const used = upTo(4).map(() => random.pick(limits));
  for (const { name, process, limiter } of used) {
    const options = { limiter: limiter(), concurrency: random.pick([1, 4]), replace: false };
    queueIn(process, { name: random.pick(queues) }).process(() => void starts.push(name), options);
  }
  await world.pass(passedMs);
  for (const name of new Set(used.map((limit) => limit.name))) {
    const own = used.filter((limit) => limit.name === name);
    const rates = own.map(({ rate }) => (rate * passedMs) / 1_000);
    const { length } = starts.filter((each) => each === name);
    expect(length, name).toBeLessThanOrEqual(Math.max(...own.map(({ burst }) => burst)) + Math.max(...rates));
    expect(length, name).toBeGreaterThanOrEqual(Math.min(...rates) - 2);
  }
  await closeAll();
  const left = await Promise.all(queues.map((name) => queueIn(producer, { name }).counts()));
  expect(left).toEqual(left.map(({ waiting }) => counted({ waiting })));
  expect(left.reduce((sum, { waiting }) => sum + waiting, starts.length)).toBe(180);
});
