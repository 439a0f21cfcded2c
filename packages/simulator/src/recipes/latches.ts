import type { RawEvent } from '@coterie/kv';
import type { SeededRandom } from '@coterie/raft/testing';
import { changeOf } from '../checks/change-log.js';
import { RecipeUse, type RecipeContext } from './recipe-context.js';
import type { RecipeProcess } from './recipe-process.js';

const name = 'warm';
const key = `~recipes/latch/${name}`;
const parties = ['one', 'two', 'three', 'four'];
const count = 3;

interface StoredLatch {
  readonly count: number;
  readonly done: readonly string[];
}

/** A latch that clients count down, also twice for one party, wait for and recreate. */
export class Latches extends RecipeUse {
  override readonly counts = ['latch counted down', 'latch opened', 'latch waited for'];
  /** The revisions at which it opened. */
  readonly #opened: number[] = [];

  constructor(context: RecipeContext) {
    super(context);
    context.world.events.on('revision', (revision, events) => this.#shown(revision, events));
  }

  override async act(app: RecipeProcess, random: SeededRandom): Promise<void> {
    const latch = app.barriers.latch(name);
    const draw = random.next();
    if (draw < 0.5) {
      await latch.init(count, { timeoutMs: 3000 });
      await latch.countDown(random.pick(parties), { timeoutMs: 3000 });
      this.context.count('latch counted down');
    } else if (draw < 0.55) await latch.delete({ timeoutMs: 3000 });
    else await this.#wait(app, random);
  }

  async #wait(app: RecipeProcess, random: SeededRandom): Promise<void> {
    const since = app.revision;
    const waited = await this.context.withRandomTimeout(app, random, async (opts) => {
      await app.barriers.latch(name).wait(opts);
      return true;
    });
    if (waited !== true) return;
    this.context.count('latch waited for');
    this.context.whenRecorded(app, (until) => {
      const { log } = this.context.world.recorder;
      const open = this.#opened.some((revision) => revision > since && revision <= until);
      if (open || since === Infinity || isOpen(log.state(key, since)?.value)) return;
      this.context.report(`latch: ${app.member.name} went on at ${until}, and it was not open since ${since}`);
    });
  }

  #shown(revision: number, events: readonly RawEvent[]): void {
    for (const event of events) {
      if (event.type !== 'put' || event.entry.key !== key) continue;
      const { value } = changeOf(event, revision);
      const { done, count: most } = JSON.parse(value!) as StoredLatch;
      if (new Set(done).size !== done.length || done.length > most)
        this.context.report(`latch: at ${revision} it has counted ${done.join(', ')} of ${most}`);
      if (!isOpen(value)) continue;
      this.#opened.push(revision);
      this.context.count('latch opened');
    }
  }

  /** Counts down all parties, to release the remaining waiters. */
  override async end(app: RecipeProcess): Promise<void> {
    const latch = app.barriers.latch(name);
    await latch.init(count, { timeoutMs: 3000 });
    for (const party of parties) await latch.countDown(party, { timeoutMs: 3000 });
  }

  override async clear(app: RecipeProcess): Promise<void> {
    await app.barriers.latch(name).delete();
  }
}

function isOpen(value: string | undefined): boolean {
  if (value === undefined) return false;
  const { count: most, done } = JSON.parse(value) as StoredLatch;
  return done.length >= most;
}
