import type { EndlessOptions } from '@coterie/kv';
import type { SeededRandom } from '@coterie/raft/testing';
import type { Lock } from '@coterie/recipes';
import { queueAt } from './queue-rules.js';
import { RecipeUse } from './recipe-context.js';
import type { RecipeProcess } from './recipe-process.js';

/** Names with a common prefix, one of which would be nested if names were paths. */
const names = ['lock', 'lock2', 'lock/2'];

/** Mutexes that clients acquire, try, time out on, acquire together, re-enter and force-release. */
export class Mutexes extends RecipeUse {
  override readonly counts = [
    'lock acquired',
    'lock tried in vain',
    'lock taken again from inside',
    'several locks at once',
    'lock released by others',
  ];

  override async act(app: RecipeProcess, random: SeededRandom): Promise<void> {
    const name = random.pick(names);
    const draw = random.next();
    if (draw < 0.5) await this.#acquire(app, name, random);
    else if (draw < 0.65) await this.#try(app, name, random);
    else if (draw < 0.8) await this.#run(app, name, random);
    else if (draw < 0.9) await this.#acquireSeveral(app, random);
    else if (draw < 0.95) {
      const observe = (opts: EndlessOptions) => app.locks.mutex(name).observe(opts);
      await this.context.observeHolders(app, queueAt('mutex', name), random, observe, ({ holder }) => holder);
    } else await this.#forceRelease(app, name, random);
  }

  async #acquire(app: RecipeProcess, name: string, random: SeededRandom): Promise<void> {
    const lock = await this.context.withRandomTimeout(app, random, (opts) => app.locks.mutex(name).acquire(opts));
    if (lock !== undefined) await this.#hold(app, [name], lock, random);
  }

  async #try(app: RecipeProcess, name: string, random: SeededRandom): Promise<void> {
    const lock = await app.locks.mutex(name).tryAcquire({ timeoutMs: 3000 });
    if (lock === undefined) this.context.count('lock tried in vain');
    else await this.#hold(app, [name], lock, random);
  }

  async #acquireSeveral(app: RecipeProcess, random: SeededRandom): Promise<void> {
    const some = names.filter(() => random.chance(0.7));
    if (some.length < 2) return;
    if (random.chance(0.5)) some.reverse();
    const lock = await this.context.withRandomTimeout(app, random, (opts) => app.locks.all(some, opts));
    if (lock === undefined) return;
    this.context.count('several locks at once');
    await this.#hold(app, some, lock, random);
  }

  async #hold(app: RecipeProcess, some: readonly string[], lock: Lock, random: SeededRandom): Promise<void> {
    const { ledger } = this.context;
    this.context.count('lock acquired');
    const [first, ...rest] = some.map((name) => ledger.granted(queueAt('mutex', name), lock, app));
    await this.context.work(app, first!, random);
    for (const grant of rest) ledger.resumed(grant);
    await this.context.release(app, lock, random);
  }

  /** Re-enters the lock twice. Both inner calls must get the same token, and run one after the other. */
  async #run(app: RecipeProcess, name: string, random: SeededRandom): Promise<void> {
    const mutex = app.locks.mutex(name, { reentrant: true });
    await mutex.run(async (lock) => {
      this.context.count('lock acquired');
      const grant = this.context.ledger.granted(queueAt('mutex', name), lock, app);
      let inside = 0;
      const again = () =>
        mutex.run(async (inner) => {
          this.context.count('lock taken again from inside');
          if (++inside > 1) this.context.report(`inside: two tasks of ${app.member.name} are in ${name} together`);
          if (inner.token !== lock.token) this.context.report(`inside: ${name} has another token from inside`);
          await app.rest(random.nextInt(20));
          inside--;
        });
      if (random.chance(0.5)) await Promise.allSettled([again(), again()]);
      await this.context.work(app, grant, random);
    });
  }

  /** Force-releases a lock by its token, as an operator would. */
  async #forceRelease(app: RecipeProcess, name: string, random: SeededRandom): Promise<void> {
    const entries = [...(this.context.ledger.queue(queueAt('mutex', name))?.entries.values() ?? [])];
    if (entries.length === 0) return;
    const { token } = random.pick(entries);
    this.context.ledger.forceReleasing(token);
    if (await app.locks.release({ name, token }, { timeoutMs: 3000 })) this.context.count('lock released by others');
  }
}
