import type { SeededRandom } from '@coterie/raft/testing';
import { RecipeUse } from './recipe-context.js';
import type { RecipeProcess } from './recipe-process.js';

const names = ['gate', 'gate2'];
const keyOf = (name: string): string => `~recipes/barrier/${name}`;

/** Clients that hold, release and wait for barriers. */
export class SimBarriers extends RecipeUse {
  override readonly counts = ['barrier put up', 'barrier taken away', 'barrier waited for'];

  override async act(app: RecipeProcess, random: SeededRandom): Promise<void> {
    const barrier = app.barriers.barrier(random.pick(names));
    const draw = random.next();
    if (draw < 0.3) {
      if (await barrier.hold({ ephemeral: random.chance(0.5), timeoutMs: 3000 })) this.context.count('barrier put up');
    } else if (draw < 0.55) {
      if (await barrier.release({ timeoutMs: 3000 })) this.context.count('barrier taken away');
    } else await this.#wait(app, random.pick(names), random);
  }

  async #wait(app: RecipeProcess, name: string, random: SeededRandom): Promise<void> {
    const since = app.revision;
    const waited = await this.context.withRandomTimeout(app, random, async (opts) => {
      await app.barriers.barrier(name).wait(opts);
      return true;
    });
    if (waited !== true) return;
    this.context.count('barrier waited for');
    this.context.whenRecorded(app, (until) => {
      const { log } = this.context.world.recorder;
      const key = keyOf(name);
      const released = log
        .of(key)
        .some(({ revision, value }) => value === undefined && revision > since && revision <= until);
      if (released || since === Infinity || log.state(key, since) === undefined) return;
      this.context.report(
        `barrier: ${app.member.name} went on at ${until}, and ${name} has stood since before ${since}`,
      );
    });
  }

  /** Releases the barriers, because no other client would for the remaining waiters. */
  override async end(app: RecipeProcess): Promise<void> {
    for (const name of names) await app.barriers.barrier(name).release({ timeoutMs: 3000 });
  }

  override async clear(app: RecipeProcess): Promise<void> {
    for (const name of names) await app.barriers.barrier(name).release();
  }
}
