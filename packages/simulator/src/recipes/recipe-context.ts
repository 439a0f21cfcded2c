import type { CallOptions, EndlessOptions } from '@coterie/kv';
import type { SeededRandom } from '@coterie/raft/testing';
import { CoterieError } from '@coterie/errors';
import type { Lock } from '@coterie/recipes';
import type { SimWorld } from '../sim-world.js';
import { QueueLedger, type Grant, type Handle } from './queue-ledger.js';
import { recipeNames, type RecipeName } from './recipe-names.js';
import type { RecipeProcess } from './recipe-process.js';

/** One recipe, as clients use it. */
export interface RecipeUse {
  /** Which recipe, in reports. */
  readonly recipe: RecipeName;
  /** What one client does with it, from the beginning to the end. Errors of the store are no fault. */
  act(app: RecipeProcess, random: SeededRandom): Promise<void>;
  /** Nobody new comes: whoever waits for others must not wait for ever. Asked again and again until all have gone. */
  end?(app: RecipeProcess): Promise<void>;
  /** Takes away what is to stay until somebody does that. */
  clear?(app: RecipeProcess): Promise<void>;
}

/** A recipe, made for a world. */
export type RecipeUseClass = new (context: RecipeContext) => RecipeUse;

/** Writes that a client makes while it holds something, at the most. */
const writesMax = 3;
const area = '~recipes/';
const longestRestMs = 400;

/** A recipe's `randomBytes`. The first call is for its id, which `serial` makes unique. Later ones are for jitter. */
export function serialBytes(serial: number): (length: number) => Uint8Array {
  let calls = 0;
  return (length) =>
    calls++ === 0 ? Buffer.from(String(serial).padStart(length, '0')) : Buffer.alloc(length, 97 * (serial + calls));
}

/** What all clients of recipes share. */
export class RecipeContext {
  readonly world: SimWorld;
  readonly ledger: QueueLedger;
  /** What recipes have in the store. */
  readonly keys = new Set<string>();
  #checks: { readonly revision: number; readonly check: (revision: number) => void }[] = [];

  constructor(world: SimWorld) {
    this.world = world;
    this.ledger = new QueueLedger(world);
    world.counts.declare(['store closed in the middle']);
    // A run of only some recipes need not show these.
    if (world.parameters.recipesUsed.length === recipeNames.length) {
      world.counts.declare(['write through a fence', 'late write refused by its fence', 'event loop blocked']);
      world.counts.declare(['holder observed', 'wait for a turn given up', 'lock gone before its release']);
    }
    world.onRevision((_revision, events) => {
      for (const event of events) {
        const key = event.type === 'put' ? event.entry.key : event.key;
        if (!key.startsWith(area)) continue;
        if (event.type === 'put') this.keys.add(key);
        else this.keys.delete(key);
      }
    });
  }

  count(what: string): void {
    this.world.counts.add(what);
  }

  report(problem: string): void {
    this.world.report(problem);
  }

  /** Runs a check when all is known that a process knows now. */
  whenKnown(app: RecipeProcess, check: (revision: number) => void): void {
    const shown = this.world.recorder.log.next - 1;
    const revision = app.revision === Infinity ? shown : app.revision;
    if (revision <= shown) check(revision);
    else this.#checks.push({ revision, check });
  }

  /** A revision is known to everybody who keeps a record of his own. */
  shown(shown: number): void {
    const due = this.#checks.filter(({ revision }) => revision <= shown);
    if (due.length === 0) return;
    this.#checks = this.#checks.filter((each) => !due.includes(each));
    for (const { revision, check } of due) check(revision);
  }

  /** Waits for ever, or for a while, or until it is told to stop. @returns undefined when it has given up */
  async withRandomTimeout<T>(
    app: RecipeProcess,
    random: SeededRandom,
    take: (opts: CallOptions) => Promise<T>,
  ): Promise<T | undefined> {
    const ms = 1 + random.nextInt(random.pick([20, 500, 3000]));
    const how = random.pick(['for ever', 'for ever', 'a while', 'until told'] as const);
    const stop = new AbortController();
    if (how === 'until told') void app.rest(ms).then(() => stop.abort());
    const opts = how === 'a while' ? { timeoutMs: ms } : how === 'until told' ? { signal: stop.signal } : {};
    try {
      return await take(opts);
    } catch (error) {
      const givenUp = error instanceof CoterieError && (error.code === 'ERR_TIMEOUT' || error.code === 'ERR_ABORTED');
      if (!givenUp) throw error;
      this.count('wait for a turn given up');
      return undefined;
    }
  }

  /** Looks on for a while. Nobody is shown an earlier holder after a later one, nor one that never held. */
  async lookOn<T>(
    app: RecipeProcess,
    queue: string,
    random: SeededRandom,
    observe: (opts: EndlessOptions) => AsyncIterable<T>,
    holderIn: (seen: T) => { readonly token: number; readonly member: string } | undefined,
  ): Promise<void> {
    const stop = new AbortController();
    void app.rest(random.nextInt(5000)).then(() => stop.abort());
    let last = 0;
    for await (const seen of observe({ signal: stop.signal })) {
      const holder = holderIn(seen);
      if (holder === undefined) continue;
      const { token, member } = holder;
      this.count('holder observed');
      if (token < last) this.report(`observed: ${queue} had ${last} and then ${token}`);
      last = token;
      this.whenKnown(app, () => {
        const entry = this.ledger.queue(queue)?.entry(token);
        if (entry?.heldFrom === undefined || entry.ticket.member !== member)
          this.report(`observed: ${member} has ${queue} by ${token}, which it never had`);
      });
    }
  }

  async release(app: RecipeProcess, lock: Lock, random: SeededRandom): Promise<void> {
    const released = lock.release(random.chance(0.3) ? { timeoutMs: 1 + random.nextInt(1000) } : {});
    if (lock.held) this.report(`held: ${app.member.name} relies on a lock that it has released`);
    if (!(await released)) this.count('lock gone before its release');
  }

  /** Works under something that is held: rests, blocks the process, writes what only a holder may write. */
  async work(app: RecipeProcess, grant: Grant, random: SeededRandom): Promise<void> {
    const { held, token, queue } = grant;
    for (let n = random.nextInt(writesMax + 1); n > 0; n--) {
      await this.pass(app, random);
      this.ledger.goesOn(grant);
      if (!(await this.write(app, held, queue, `${token} ${app.member.name} ${n}`))) return;
    }
  }

  /** Time passes: as a rest, or in a loop that lets nothing else run, often for longer than the session lives. */
  async pass(app: RecipeProcess, random: SeededRandom): Promise<void> {
    const ms = random.nextInt(2.5 * app.ttlMs);
    const untilMs = this.world.time.now + ms;
    if (!random.chance(0.15) || untilMs > this.world.parameters.simulatedMs) {
      await app.rest(random.nextInt(longestRestMs));
      return;
    }
    this.count('event loop blocked');
    await app.block(ms);
  }

  /** @returns false when the writer does not hold any more */
  async write(app: RecipeProcess, held: Handle, queue: string, value: string): Promise<boolean> {
    try {
      const key = QueueLedger.guardedBy(queue);
      // Two ways to the same: the second one pauses between its tries.
      if (value.length % 3 > 0) await held.kv.put(key, value, { timeoutMs: 3000 });
      else await held.kv.update(key, () => value, { timeoutMs: 3000 });
      this.count('write through a fence');
      return true;
    } catch (error) {
      if (!(error instanceof CoterieError)) throw error;
      if (error.code !== 'ERR_LOCK_LOST') return true;
      this.count('late write refused by its fence');
      if (held.held) this.report(`held: ${app.member.name} relies on ${queue} although a write was refused`);
      return false;
    }
  }
}
