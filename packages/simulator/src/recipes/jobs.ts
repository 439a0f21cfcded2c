import type { SeededRandom } from '@coterie/raft/testing';
import { queueAt } from './queue-rules.js';
import type { RecipeContext, RecipeUse } from './recipe-context.js';
import type { RecipeProcess } from './recipe-process.js';

/** By what becomes of a run whose process dies. */
const jobs = { once: 'before', again: 'after' } as const;
const everyTwoSeconds = '*/2 * * * * *';
const longestPartMs = 8000;

/** Scheduled jobs, in which processes take part for a while. */
export class Jobs implements RecipeUse {
  readonly recipe = 'cron';
  readonly #context: RecipeContext;
  /** Runs that were begun, of the job that runs each once at the most. */
  readonly #begun = new Set<string>();

  constructor(context: RecipeContext) {
    this.#context = context;
    context.world.counts.declare(['part taken in a job', 'job run', 'job run again']);
  }

  async act(app: RecipeProcess, random: SeededRandom): Promise<void> {
    const name = random.pick(['once', 'again'] as const);
    const { ledger } = this.#context;
    const queue = queueAt('cron', name);
    const job = await app.cron.schedule(
      name,
      everyTwoSeconds,
      async ({ id, token, kv }) => {
        this.#context.count('job run');
        const again = this.#begun.has(id);
        if (again) this.#context.count('job run again');
        if (again && name === 'once') this.#context.report(`job: ${id} is run for the second time`);
        this.#begun.add(id);
        // A run does not say whether it is held: the fence is what counts.
        const grant = ledger.granted(queue, { token, kv, held: false }, app);
        await this.#context.work(app, grant, random);
      },
      { claim: jobs[name], timeoutMs: 3000 },
    );
    this.#context.count('part taken in a job');
    await app.rest(random.nextInt(longestPartMs));
    await job.close();
  }

  async clear(app: RecipeProcess): Promise<void> {
    for (const name of Object.keys(jobs)) await app.cron.remove(name);
  }
}
