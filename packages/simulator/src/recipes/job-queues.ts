import { guardedLogger } from '@coterie/kv';
import type { SeededRandom } from '@coterie/raft/testing';
import {
  createQueue,
  type Queue,
  type QueueJob,
  type QueueJobOptions,
  type QueueOptions,
  type QueueWorker,
  type QueueWorkerOptions,
} from '@coterie/recipes';
import { fastestRate } from '../faults/clock-faults.js';
import { JobLedger } from './job-ledger.js';
import type { Span } from './outcome-ledger.js';
import { RecipeUse, serialBytes, type RecipeContext } from './recipe-context.js';
import type { RecipeProcess } from './recipe-process.js';

/** What a run does before its completion, and while `job.complete` is in flight. */
export type Handler = (data: number, completing: boolean) => Promise<void>;

const limits = { timeoutMs: 3000 };
/** One job in so many blocks every worker that runs it. */
const blockerEvery = 150;

/** One job queue, with producers, workers that come and go, and an operator. `JobLedger` checks its history. */
export class JobQueues extends RecipeUse {
  override readonly counts = ['job deduplicated', 'job effects committed', 'job effects refused', 'queue paused'];
  protected readonly ledger: JobLedger;
  readonly #name: string;
  readonly #queues = new Map<RecipeProcess, Queue<number>>();
  /** What calls have returned. It is compared with the history at the end. */
  readonly #added = new Map<number, boolean>();
  readonly #completed: { readonly data: number; readonly revision: number }[] = [];

  constructor(context: RecipeContext, name = 'work') {
    super(context);
    this.ledger = new JobLedger(context, name);
    this.#name = name;
  }

  override async act(app: RecipeProcess, random: SeededRandom): Promise<void> {
    const roles = this.roles(app, random);
    await Promise.allSettled(roles);
    await Promise.all(roles);
  }

  protected roles(app: RecipeProcess, random: SeededRandom): Promise<void>[] {
    return [this.#produce(app, random), this.#work(app, random), this.#operate(app, random)];
  }

  async #produce(app: RecipeProcess, random: SeededRandom): Promise<void> {
    const queue = this.queueIn(app);
    for (let n = random.nextInt(4); n > 0; n--) {
      const jobs = Array.from({ length: random.pick([1, 1, 2, 6]) }, () => this.newJob(random));
      const [first] = jobs.map(({ data, ...opts }) => [data, opts] as const);
      let results: readonly { added: boolean }[] = [];
      if (jobs.length > 1) results = await queue.addBulk(jobs, limits);
      else if (random.chance(0.3)) await app.kv.txn({ success: [queue.addOp(...first!)] }, limits);
      else results = [await queue.add(first![0], { ...first![1], ...limits })];
      for (const [at, { added }] of results.entries()) this.#added.set(jobs[at]!.data, added);
      if (results.some(({ added }) => !added)) this.context.count('job deduplicated');
      await app.rest(random.nextInt(500));
    }
  }

  protected newJob(random: SeededRandom): QueueJobOptions & { data: number } {
    const [priority, attempts] = [random.pick([0, 0, 1, 300]), random.pick([1, 2, 3])];
    const [delayMs, backoffMs] = [random.pick([0, 0, 0, 30, 500, 3000]), random.pick([0, 200])];
    const delays = new Map([[1, { ms: delayMs, sinceMs: this.context.world.time.now }]]);
    const job = { priority, attempts, backoffMs, delays, hasEffects: random.chance(0.5), throws: 0, failedAt: [] };
    const id = random.chance(0.3) ? `id-${random.nextInt(8)}` : undefined;
    const backoff = { type: 'exponential', delayMs: backoffMs } as const;
    return { data: this.ledger.jobs.push(job) - 1, id, priority, attempts, delayMs, backoff };
  }

  async #work(app: RecipeProcess, random: SeededRandom): Promise<void> {
    const ttlMs = random.pick([400, 1000, app.ttlMs]);
    const block = async (): Promise<void> => {
      const { time, parameters } = this.context.world;
      if (app.member.process.paused || ttlMs > 2000 || time.now + 2 * ttlMs > parameters.simulatedMs) return;
      this.context.count('event loop blocked');
      await app.block(2 * ttlMs);
    };
    const handler: Handler = async (data, completing) => {
      // The handler's own check of the lease has passed, so only the store can refuse the completion.
      if (completing) return random.chance(0.02) ? block() : undefined;
      if (data % blockerEvery === blockerEvery - 1) await block();
      else if (random.chance(0.7)) await app.rest(random.nextInt(random.chance(0.1) ? 3000 : 50));
      if (random.chance(0.25)) throw new Error('the handler failed');
    };
    const opts = { ttlMs, concurrency: random.pick([1, 1, 3, 16]) };
    const worker = this.startWorker(app, opts, handler);
    await app.rest(random.nextInt(5000));
    await worker.close({ timeoutMs: random.pick([1, 100, 5000]) });
  }

  protected startWorker(app: RecipeProcess, opts: QueueWorkerOptions<number>, handler?: Handler): QueueWorker {
    return this.queueIn(app).process((job) => this.run(app, job, handler), opts);
  }

  protected async run(app: RecipeProcess, run: QueueJob<number>, handler?: Handler): Promise<void> {
    const [{ data, attempt }, { revision: from }, { time, counts, parameters }] = [run, app, this.context.world];
    const job = this.ledger.jobs[data]!;
    if (attempt > Math.min(job.attempts, job.throws + 1)) this.ledger.report(data, `has an attempt ${attempt}`);
    const { ms = 0, sinceMs = 0 } = job.delays.get(attempt) ?? {};
    const speed = counts.of('clock fast or slow') === 0 ? 1 : fastestRate(parameters.options.leaseReads);
    // Log time is rounded to whole milliseconds.
    if ((time.now - sinceMs + 1) * speed < ms)
      this.ledger.report(data, `starts attempt ${attempt} after ${time.now - sinceMs} of ${ms} ms`);
    try {
      await handler?.(data, false);
      job.succeededFrom = Math.max(job.succeededFrom ?? 0, from);
      if (!job.hasEffects) return;
      const completing = run.complete({ success: [app.kv.op.add(`${this.ledger.effectsPrefix}${data}`, 1)] });
      completing.catch(() => counts.add('job effects refused', Number(run.signal.aborted)));
      await handler?.(data, true);
      this.#completed.push({ data, revision: (await completing).revision });
      this.context.count('job effects committed');
    } catch (error) {
      job.throws++;
      const backoff = { ms: job.backoffMs * 2 ** (attempt - 1), sinceMs: time.now };
      if (!job.delays.has(attempt + 1)) job.delays.set(attempt + 1, backoff);
      throw error;
    }
  }

  async #operate(app: RecipeProcess, random: SeededRandom): Promise<void> {
    const queue = this.queueIn(app);
    if (random.chance(0.05)) {
      await queue.pause(limits);
      this.context.count('queue paused');
      await app.rest(random.nextInt(1000));
      await queue.resume(limits);
    } else if (this.ledger.paused && random.chance(0.3)) await queue.resume(limits);
    if (random.chance(0.7)) return;
    for (const { id } of await queue.failed({ limit: 3, ...limits })) {
      const removes = random.chance(0.5);
      if (removes) for (const job of this.ledger.jobs) if ((job.id ?? id) === id) job.removable = true;
      await (removes ? queue.remove(id, limits) : queue.retry(id, limits));
    }
  }

  /** One worker must finish every job. The run fails if it does not, or if any other key of the queue is left. */
  override async clear(app: RecipeProcess): Promise<void> {
    const [queue, ledger] = [this.queueIn(app), this.ledger];
    await queue.resume();
    const { revision } = await app.kv.range({ prefix: ledger.prefix }, { countOnly: true });
    const worker = this.startWorker(app, { concurrency: 16 });
    while (this.context.world.recorder.log.next <= revision || ledger.unfinished.size > 0) await app.rest(100);
    await worker.close();
    for (const [data, added] of this.#added)
      if (added !== (ledger.jobs[data]!.state !== undefined)) ledger.report(data, `wrongly got added: ${added}`);
    for (const { data, revision: at } of this.#completed)
      if (ledger.jobs[data]!.completedAt !== at) ledger.report(data, `did not complete at ${at}, as a holder was told`);
    for (const job of ledger.jobs) job.removable = true;
    for (const prefix of [`${ledger.prefix}failed/`, ledger.effectsPrefix]) await app.kv.delete({ prefix });
  }

  /** The last revision that is known to be committed. */
  protected get recorded(): number {
    return this.context.world.recorder.log.next - 1;
  }

  /** Ends at the newest revision that any member has applied. */
  protected since(from: number): Span {
    const applied = this.context.world.alive.map((member) => member.applied?.revision ?? 0);
    return { from, to: Math.max(this.recorded, ...applied) };
  }

  /** What the handle with this number has in addition. */
  protected queueOptions?(serial: number): Partial<QueueOptions>;

  protected queueIn(app: RecipeProcess): Queue<number> {
    const randomBytes = serialBytes(this.#queues.size);
    const opts = { name: this.#name, failedRetentionMs: 20_000, clock: app.clock, logger: guardedLogger(undefined) };
    const queue =
      this.#queues.get(app) ??
      createQueue<number>(app.kv, { ...opts, ...this.queueOptions?.(this.#queues.size), randomBytes });
    this.#queues.set(app, queue);
    return queue;
  }
}
