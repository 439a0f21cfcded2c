import type { SeededRandom } from '@coterie/raft/testing';
import { queueAt } from './queue-rules.js';
import { RecipeUse } from './recipe-context.js';
import type { RecipeProcess } from './recipe-process.js';

/** The two jobs, with the `claim` option that decides whether a crashed run is repeated. */
const jobs = { once: 'before', again: 'after' } as const;
const everyTwoSeconds = '*/2 * * * * *';
const joinMsMax = 8000;

/** Scheduled jobs that processes join for a while. */
export class Jobs extends RecipeUse {
  override readonly counts = ['part taken in a job', 'job run', 'job run again'];
  /** The ids of the runs that have started. The at-most-once job must never repeat one. */
  readonly #begun = new Set<string>();

  override async act(app: RecipeProcess, random: SeededRandom): Promise<void> {
    const name = random.pick(['once', 'again'] as const);
    const { ledger } = this.context;
    const queue = queueAt('cron', name);
    const job = await app.cron.schedule(
      name,
      everyTwoSeconds,
      async ({ id, token, kv }) => {
        this.context.count('job run');
        const again = this.#begun.has(id);
        if (again) this.context.count('job run again');
        if (again && name === 'once') this.context.report(`job: ${id} is run for the second time`);
        this.#begun.add(id);
        // A run has no `held` flag, so only its fence is checked.
        const grant = ledger.granted(queue, { token, kv, held: false }, app);
        await this.context.work(app, grant, random);
      },
      // Without `tz`, the machine's zone would be stored, and a seed would differ between machines.
      { claim: jobs[name], tz: 'UTC', timeoutMs: 3000 },
    );
    this.context.count('part taken in a job');
    await app.rest(random.nextInt(joinMsMax));
    await job.close();
  }

  override async clear(app: RecipeProcess): Promise<void> {
    for (const name of Object.keys(jobs)) await app.cron.remove(name);
  }
}
