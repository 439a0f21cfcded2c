import type { SeededRandom } from '@coterie/raft/testing';
import { queueAt } from './queue-rules.js';
import { RecipeUse } from './recipe-context.js';
import type { RecipeProcess } from './recipe-process.js';

const writeOptions = { timeoutMs: 3000 };
/** The job whose runs may repeat: after a deletion, a process with a slow clock may schedule a past run again. */
const repeatableJob = '~recipes/cron/again';

/** An operator deletes recipe keys with plain `delete` calls. */
export class Deletions extends RecipeUse {
  override readonly counts = ['queue entries deleted', 'job deleted', 'holder told of a deletion'];
  #locks = 0;

  override async act(app: RecipeProcess, random: SeededRandom): Promise<void> {
    const draw = random.next();
    if (draw < 0.4) await this.#deleteEntries(app, random);
    else if (draw < 0.5) await this.#deleteJob(app, random);
    else await this.#deleteOwnLock(app, random);
  }

  /** One entry of a queue that other clients use, or all of them. */
  async #deleteEntries(app: RecipeProcess, random: SeededRandom): Promise<void> {
    const { ledger } = this.context;
    if (ledger.left.length === 0) return;
    const picked = random.pick(ledger.left);
    const doomed = random.chance(0.5) ? [picked] : ledger.left.filter(({ queue }) => queue === picked.queue);
    for (const { entry } of doomed) ledger.deleting(entry.token);
    const success = doomed.map(({ queue, entry }) => app.kv.op.delete(queue + entry.id));
    await app.kv.txn({ success }, writeOptions);
    this.context.count('queue entries deleted');
  }

  async #deleteJob(app: RecipeProcess, random: SeededRandom): Promise<void> {
    await app.kv.delete(random.chance(0.5) ? { prefix: repeatableJob } : `${repeatableJob}/state`, writeOptions);
    this.context.count('job deleted');
  }

  /** If the holder is never notified, this call never ends, which the end of the run reports. */
  async #deleteOwnLock(app: RecipeProcess, random: SeededRandom): Promise<void> {
    const name = `doomed ${++this.#locks}`;
    await using lock = await app.locks.mutex(name).acquire(writeOptions);
    await app.rest(random.nextInt(200));
    await app.kv.delete({ prefix: queueAt('mutex', name) }, writeOptions);
    if (!lock.signal.aborted) await new Promise((notified) => lock.signal.addEventListener('abort', notified));
    this.context.count('holder told of a deletion');
  }
}
