import type { SeededRandom } from '@coterie/raft/testing';
import { DrainLedger, type DrainCall } from './drain-ledger.js';
import { JobQueues } from './job-queues.js';
import type { RecipeContext } from './recipe-context.js';
import type { RecipeProcess } from './recipe-process.js';

const limits = { timeoutMs: 3000 };

/** A third queue, which an operator drains while its workers run. `DrainLedger` checks each call. */
export class JobDrains extends JobQueues {
  override readonly counts = ['jobs drained', 'delayed jobs drained', 'drain failed', 'job added during a drain'];
  readonly #drains = new DrainLedger(this.context, this.ledger);

  constructor(context: RecipeContext) {
    super(context, 'drained');
  }

  protected override roles(app: RecipeProcess, random: SeededRandom): Promise<void>[] {
    return [...super.roles(app, random), this.#drainBacklog(app, random)];
  }

  async #drainBacklog(app: RecipeProcess, random: SeededRandom): Promise<void> {
    if (random.chance(0.5)) return;
    await app.rest(random.nextInt(1000));
    const backlog = Array.from({ length: random.pick([1, 5, 30]) }, () => this.newJob(random));
    await this.queueIn(app).addBulk(backlog, limits);
    // Its handlers return at once, so it claims jobs between the drain's reads and writes.
    const worker = random.chance(0.7) ? this.startWorker(app, { ttlMs: app.ttlMs, concurrency: 2 }) : undefined;
    try {
      await app.rest(random.nextInt(20));
      await this.#drain(app, random);
    } finally {
      await worker?.close({ timeoutMs: 1000 });
    }
  }

  async #drain(app: RecipeProcess, random: SeededRandom): Promise<void> {
    const queue = this.queueIn(app);
    const { data, ...opts } = this.newJob(random);
    const call: DrainCall = { delayed: random.chance(0.5), from: this.recorded, to: Infinity, addedAfter: data };
    this.#drains.calls.push(call);
    const draining = queue.drain({ delayed: call.delayed, timeoutMs: random.pick([30, 3000, 3000, 3000]) });
    const adding = queue.add(data, { ...opts, ...limits });
    const [drained] = await Promise.allSettled([draining.finally(() => (call.to = this.since(0).to)), adding]);
    if (drained.status === 'rejected') this.context.count('drain failed');
    else call.removed = drained.value;
    await draining;
    if (call.removed! > 0) this.context.count(call.delayed ? 'delayed jobs drained' : 'jobs drained');
    if ((await adding).added) this.context.count('job added during a drain');
  }

  override async clear(app: RecipeProcess): Promise<void> {
    await super.clear(app);
    this.#drains.check();
  }
}
