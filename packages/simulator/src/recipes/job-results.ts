import { isDeepStrictEqual } from 'node:util';
import { prefixRange, type WriteRequest } from '@coterie/kv/commands';
import type { SeededRandom } from '@coterie/raft/testing';
import {
  createRateLimiter,
  UnrecoverableError,
  type QueueJob,
  type QueueJobOptions,
  type QueueOptions,
  type QueueWorker,
  type QueueWorkerOptions,
  type RateLimiter,
} from '@coterie/recipes';
import { JobQueues, type Handler } from './job-queues.js';
import { OutcomeLedger, type Answers, type Progress } from './outcome-ledger.js';
import { PermitWindows } from './permit-windows.js';
import type { RecipeContext } from './recipe-context.js';
import type { RecipeProcess } from './recipe-process.js';

const limits = { timeoutMs: 3000 };
const limit = { name: 'reports', rate: 10, perMs: 1000, burst: 4 };
/** One job in so many has attempts left when it throws an `UnrecoverableError`. */
const unrecoverableEvery = 3;
/** One run in so many returns a value that is not JSON. */
const badResultEvery = 11;

/** A second queue, with results, progress, hooks and a limiter. `OutcomeLedger` knows the right answers. */
export class JobResults extends JobQueues {
  override readonly counts = [
    ...['result returned', 'result of a failed job', 'result unknown', 'result refused', 'job status read'],
    ...['job progress read', 'job unrecoverable', 'job canceled', 'job hook called', 'job started with a permit'],
  ];
  readonly #outcomes = new OutcomeLedger(this.ledger);
  readonly #windows = new PermitWindows(this.context, limit);
  /** Run at the end, when the history is complete. Each returns its problem. */
  readonly #checks: (() => string | false | undefined)[] = [];
  /** By job, how often each hook was called. */
  readonly #hooks = { onCompleted: new Map<number, number>(), onFailed: new Map<number, number>() };

  constructor(context: RecipeContext) {
    super(context, limit.name);
  }

  protected override roles(app: RecipeProcess, random: SeededRandom): Promise<void>[] {
    return [...super.roles(app, random), this.#ask(app, random), this.#interfere(app, random)];
  }

  protected override queueOptions(serial: number): Partial<QueueOptions> {
    return { resultRetentionMs: serial % 2 === 0 ? 2000 : 20_000 };
  }

  protected override newJob(random: SeededRandom): QueueJobOptions & { data: number } {
    const job = super.newJob(random);
    // The ledger still expects the job to fail after the original number of attempts.
    return job.data % unrecoverableEvery === 0 ? { ...job, attempts: job.attempts! + 2 } : job;
  }

  protected override startWorker(app: RecipeProcess, opts: QueueWorkerOptions<number>, handler?: Handler): QueueWorker {
    // The workers that drain the queue have no handler, and no limiter either.
    const permits = handler !== undefined && this.ledger.jobs.length % 2 === 0 ? { left: 0 } : undefined;
    const run = (job: QueueJob<number>): Promise<unknown> => {
      if (permits !== undefined) {
        if (--permits.left < 0) this.ledger.report(job.data, 'starts without a permit');
        this.context.count('job started with a permit');
      }
      return this.#runWithResult(app, job, handler);
    };
    return this.queueIn(app).process(run, {
      ...opts,
      limiter: permits && this.#limiter(app, permits),
      onCompleted: (job, result) => this.#hookCalled('onCompleted', job, result),
      onFailed: (job) => this.#hookCalled('onFailed', job),
    });
  }

  async #runWithResult(app: RecipeProcess, job: QueueJob<number>, handler?: Handler): Promise<unknown> {
    const { data, attempt } = job;
    const index = this.#outcomes.runs.length;
    const hasBadResult = index % badResultEvery === 0;
    const run = { data, attempt, from: app.revision, hasBadResult, steps: 0, hasReturned: false };
    this.#outcomes.runs.push(run);
    const step = (): Promise<void> => job.progress({ run: index, step: ++run.steps } satisfies Progress);
    try {
      // Without progress, with progress that races with the end of the job, and with progress that is awaited.
      await this.run(app, job, async (_data, completing) => {
        if (index % 3 > 0 && !completing) void step();
        await handler?.(data, completing);
        if (index % 3 === 1) void step();
        if (index % 3 === 2) await step();
      });
    } catch (error) {
      if (data % unrecoverableEvery !== 0 || attempt < this.ledger.jobs[data]!.attempts) throw error;
      this.context.count('job unrecoverable');
      throw new UnrecoverableError('the job is invalid');
    }
    run.hasReturned = true;
    return hasBadResult ? BigInt(index) : index;
  }

  /** Counts a worker's permits. Since its last request for permits, a job must have been waiting. */
  #limiter(app: RecipeProcess, permits: { left: number }): Pick<RateLimiter, 'name' | 'take'> {
    const { time } = this.context.world;
    const limiter = createRateLimiter(app.kv, { ...limit, clock: app.clock });
    let last = { calledMs: -1, revision: this.recorded };
    const take: RateLimiter['take'] = async (key, cost = 1, opts) => {
      const calledMs = time.now;
      if (calledMs > last.calledMs) {
        const span = this.since(last.revision);
        this.#checks.push(() => !this.#outcomes.hadBacklog(span) && `an idle worker takes a permit at ${calledMs} ms`);
        last = { calledMs, revision: this.recorded };
      }
      const result = await limiter.take(key, cost, opts);
      if (result.ok) {
        permits.left += cost;
        this.#windows.granted({ app, calledMs, cost });
      }
      return result;
    };
    return { name: limiter.name, take };
  }

  #hookCalled(hook: 'onCompleted' | 'onFailed', { id, data }: { id: string; data: number }, result?: unknown): void {
    const job = this.ledger.jobs[data]!;
    const calls = (this.#hooks[hook].get(data) ?? 0) + 1;
    const { to } = this.since(0);
    this.#hooks[hook].set(data, calls);
    this.context.count('job hook called');
    this.#checks.push(() => {
      const ends = hook === 'onFailed' ? job.failedAt : [job.completedAt ?? Infinity];
      if (ends.filter((at) => at <= to).length < calls) return `${hook} of job ${data} is called before its end`;
      if (hook === 'onFailed') return undefined;
      const [stored] = this.#outcomes.answersIn(id, { from: job.completedAt!, to: job.completedAt! });
      const isRefused = stored!.get === undefined || stored!.get.error !== undefined;
      if (isRefused) this.context.count('result refused');
      return !isRefused && result !== stored!.result && `onCompleted of job ${data} gets another run's result`;
    });
  }

  async #ask(app: RecipeProcess, random: SeededRandom): Promise<void> {
    const queue = this.queueIn(app);
    for (let n = random.nextInt(6); n > 0; n--) {
      await app.rest(random.nextInt(300));
      const id = this.#someId(random);
      const from = this.recorded;
      const status = await queue.get(id, limits);
      this.#answered('get', id, status, from);
      this.context.count(status?.state === 'active' && status.progress ? 'job progress read' : 'job status read');
    }
    await Promise.all([this.#awaitResult(app, random), this.#awaitResult(app, random)]);
  }

  async #awaitResult(app: RecipeProcess, random: SeededRandom): Promise<void> {
    const id = this.#someId(random);
    const from = this.recorded;
    await this.context.patiently(app, random, 'job results', async (opts) => {
      try {
        this.#answered('result', id, await this.queueIn(app).result(id, opts), from);
        this.context.count('result returned');
      } catch (error) {
        const { code } = error as { code?: string };
        if (code !== 'JOB_FAILED' && code !== 'ERR_RESULT_GONE') throw error;
        this.#answered('result', id, code, from);
        this.context.count(code === 'JOB_FAILED' ? 'result of a failed job' : 'result unknown');
      }
    });
  }

  #answered(call: keyof Answers, id: string, answer: unknown, from: number): void {
    const span = this.since(from);
    this.#checks.push(() => {
      const states = this.#outcomes.answersIn(id, span);
      const right = states.map((answers) => answers[call]);
      // `remove` deletes a failed job before its record. In between, the id may count as failed or as unknown.
      if (call === 'result' && states.some(({ get }) => get === undefined)) right.push('ERR_RESULT_GONE');
      if (right.some((each) => isDeepStrictEqual(each, answer))) return undefined;
      const [given, expected] = [answer, right].map((value) => JSON.stringify(value));
      return `${call}('${id}') gives ${given} between ${span.from} and ${span.to}, not one of ${expected}`;
    });
  }

  /** Cancels a job, or leaves little or no space for results for a while. */
  async #interfere(app: RecipeProcess, random: SeededRandom): Promise<void> {
    if (random.chance(0.2)) {
      const id = this.#someId(random);
      this.ledger.cancelable.add(id);
      if (await this.queueIn(app).cancel(id, limits)) this.context.count('job canceled');
    }
    if (!random.chance(0.05)) return;
    const prefix = `${this.ledger.prefix}results/`;
    const write = async (request: WriteRequest): Promise<unknown> => app.member.engine.write(request, limits);
    const quota = this.#outcomes.quotasUntil.push(Infinity) - 1;
    await write({ kind: 'setQuota', prefix, bytes: random.pick([0, 2000]), range: prefixRange(prefix) });
    await app.rest(random.nextInt(1000));
    await write({ kind: 'removeQuota', prefix });
    this.#outcomes.quotasUntil[quota] = this.since(0).to;
  }

  /** Mostly that of an unfinished job. */
  #someId(random: SeededRandom): string {
    const { jobs, unfinished } = this.ledger;
    const running = [...unfinished].filter(({ state }) => state === 'running');
    const among = random.pick([running, [...unfinished], jobs.slice(-30)]);
    return (among.length > 0 ? random.pick(among).id : undefined) ?? `id-${random.nextInt(8)}`;
  }

  /** Runs the jobs that calls of `result` wait for. */
  override async end(app: RecipeProcess): Promise<void> {
    await this.queueIn(app).resume(limits);
    const worker = this.startWorker(app, { concurrency: 16 });
    await app.rest(500);
    await worker.close();
  }

  override async clear(app: RecipeProcess): Promise<void> {
    await super.clear(app);
    for (const check of this.#checks.splice(0)) {
      const problem = check();
      if (typeof problem === 'string') this.context.report(`job results: ${problem}`);
    }
  }
}
