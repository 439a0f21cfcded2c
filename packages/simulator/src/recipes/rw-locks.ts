import { CoterieError } from '@coterie/errors';
import type { SeededRandom } from '@coterie/raft/testing';
import type { Lock, WriteLock } from '@coterie/recipes';
import type { Grant } from './queue-ledger.js';
import { queueAt } from './queue-rules.js';
import { RecipeUse } from './recipe-context.js';
import type { RecipeProcess } from './recipe-process.js';

const names = ['page', 'page/2'];

/** Read–write locks: shared readers, exclusive writers, and writers that downgrade. */
export class ReadWriteLocks extends RecipeUse {
  override readonly counts = ['read lock acquired', 'write lock acquired', 'write lock downgraded'];

  override async act(app: RecipeProcess, random: SeededRandom): Promise<void> {
    const name = random.pick(names);
    if (random.chance(0.6)) await this.#read(app, name, random);
    else await this.#write(app, name, random);
  }

  async #read(app: RecipeProcess, name: string, random: SeededRandom): Promise<void> {
    const lock = await this.context.withRandomTimeout(app, random, (opts) => app.locks.rw(name).read(opts));
    if (lock === undefined) return;
    this.context.count('read lock acquired');
    await this.context.work(app, this.context.ledger.granted(queueAt('rw', name), lock, app, 'read'), random);
    await this.context.release(app, lock, random);
  }

  async #write(app: RecipeProcess, name: string, random: SeededRandom): Promise<void> {
    const { ledger } = this.context;
    const lock = await this.context.withRandomTimeout(app, random, (opts) => app.locks.rw(name).write(opts));
    if (lock === undefined) return;
    this.context.count('write lock acquired');
    const grant = ledger.granted(queueAt('rw', name), lock, app);
    await this.context.work(app, grant, random);
    if (random.chance(0.5)) await this.#downgrade(app, grant, lock, random);
    // After a downgrade, there is nothing left to release.
    await this.context.release(app, lock, random);
  }

  async #downgrade(app: RecipeProcess, grant: Grant, lock: WriteLock, random: SeededRandom): Promise<void> {
    let reading: Lock;
    try {
      reading = await lock.downgrade({ timeoutMs: random.pick([3000, 3000, 5]) });
    } catch (error) {
      if (error instanceof CoterieError) return;
      throw error;
    }
    this.context.count('write lock downgraded');
    if (lock.held) this.context.report(`held: ${app.member.name} relies on a write lock that it has changed`);
    await this.context.work(app, this.context.ledger.changed(grant, reading, 'read'), random);
    await this.context.release(app, reading, random);
  }
}
