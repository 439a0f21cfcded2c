import { hasCode } from '@coterie/errors';
import type { SeededRandom } from '@coterie/raft/testing';
import type { Semaphore } from '@coterie/recipes';
import type { Kv } from '@coterie/kv';
import { queueAt } from './queue-rules.js';
import { RecipeUse } from './recipe-context.js';
import type { RecipeProcess } from './recipe-process.js';

const names = ['gpu', 'gpu2'];
const firstLimit = 3;
const limitMax = 5;

/** Semaphores whose limit is stored in the cluster, and changes. */
export class Semaphores extends RecipeUse {
  override readonly counts = ['permits acquired', 'limit of permits set', 'permits tried in vain'];
  /** Cached as an application would, so that they follow the stored limit. */
  readonly #kept = new WeakMap<RecipeProcess, Map<string, Semaphore<Kv>>>();

  override async act(app: RecipeProcess, random: SeededRandom): Promise<void> {
    const name = random.pick(names);
    // Some use another limit, as during a rolling deploy that changes it.
    const semaphore = random.chance(0.1)
      ? app.locks.semaphore(name, { limit: 1 + random.nextInt(limitMax) })
      : this.#semaphoreOf(app, name);
    try {
      if (random.chance(0.1)) await this.#setLimit(semaphore, random);
      else await this.#acquire(app, name, semaphore, random);
    } catch (error) {
      // Another limit was set before this process had seen any.
      if (hasCode(error, 'ERR_CONFLICT')) this.#kept.get(app)?.delete(name);
      throw error;
    }
  }

  #semaphoreOf(app: RecipeProcess, name: string): Semaphore<Kv> {
    const kept = this.#kept.get(app) ?? new Map<string, Semaphore<Kv>>();
    this.#kept.set(app, kept);
    const limit = this.context.ledger.queue(queueAt('semaphore', name))?.limit ?? firstLimit;
    const semaphore = kept.get(name) ?? app.locks.semaphore(name, { limit });
    kept.set(name, semaphore);
    return semaphore;
  }

  async #setLimit(semaphore: Semaphore<Kv>, random: SeededRandom): Promise<void> {
    const expect = random.chance(0.3) ? { expect: 1 + random.nextInt(limitMax) } : {};
    await semaphore.setLimit(1 + random.nextInt(limitMax), { ...expect, timeoutMs: 3000 });
    this.context.count('limit of permits set');
  }

  async #acquire(app: RecipeProcess, name: string, semaphore: Semaphore<Kv>, random: SeededRandom): Promise<void> {
    const permits = random.pick([1, 1, 2, 3]);
    const tries = random.chance(0.2);
    const lock = tries
      ? await semaphore.tryAcquire({ permits, timeoutMs: 3000 })
      : await this.context.withRandomTimeout(app, random, (opts) => semaphore.acquire({ ...opts, permits }));
    if (lock === undefined) {
      if (tries) this.context.count('permits tried in vain');
      return;
    }
    this.context.count('permits acquired');
    const grant = this.context.ledger.granted(queueAt('semaphore', name), lock, app, permits);
    await this.context.work(app, grant, random);
    await this.context.release(app, lock, random);
  }
}
