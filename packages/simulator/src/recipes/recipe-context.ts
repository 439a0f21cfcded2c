import type { CallOptions, EndlessOptions } from '@coterie/kv';
import type { SeededRandom } from '@coterie/raft/testing';
import { CoterieError, hasCode } from '@coterie/errors';
import type { Lock } from '@coterie/recipes';
import type { SimWorld } from '../sim-world.js';
import { QueueLedger, type Grant, type Handle } from './queue-ledger.js';
import { recipeNames } from './recipe-names.js';
import type { RecipeProcess } from './recipe-process.js';

/** The workload for one recipe. */
export abstract class RecipeUse {
  /** The printed names of its counters. */
  abstract readonly counts: readonly string[];
  protected readonly context: RecipeContext;

  constructor(context: RecipeContext) {
    this.context = context;
  }

  /** Runs one client's use of the recipe from start to end. Errors from the store are expected. */
  abstract act(app: RecipeProcess, random: SeededRandom): Promise<void>;
  /** Releases clients that wait for others, once no new ones start. Called repeatedly until all have finished. */
  end?(app: RecipeProcess): Promise<void>;
  /** Deletes the keys that would otherwise stay forever. */
  clear?(app: RecipeProcess): Promise<void>;
}

export type RecipeUseClass = new (context: RecipeContext) => RecipeUse;

/** The most writes that a client makes under one grant. */
const writesMax = 3;
const recipePrefix = '~recipes/';
const sleepMsMax = 400;

/** A recipe's `randomBytes`. The first call is for its id, which `serial` makes unique. Later ones are for jitter. */
export function serialBytes(serial: number): (length: number) => Uint8Array {
  let calls = 0;
  return (length) =>
    calls++ === 0 ? Buffer.from(String(serial).padStart(length, '0')) : Buffer.alloc(length, 97 * (serial + calls));
}

/** The state that all recipe clients share. */
export class RecipeContext {
  readonly world: SimWorld;
  readonly ledger: QueueLedger;
  /** The recipes' keys in the store. */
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
    world.events.on('revision', (_revision, events) => {
      for (const event of events) {
        const key = event.type === 'put' ? event.entry.key : event.key;
        if (!key.startsWith(recipePrefix)) continue;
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

  /** Runs a check once the recorder has caught up with a process's current revision. */
  whenRecorded(app: RecipeProcess, check: (revision: number) => void): void {
    const shown = this.world.recorder.log.next - 1;
    const revision = app.revision === Infinity ? shown : app.revision;
    if (revision <= shown) check(revision);
    else this.#checks.push({ revision, check });
  }

  /** Runs the checks that wait for this revision. Call it after all ledgers have seen it. */
  shown(shown: number): void {
    const due = this.#checks.filter(({ revision }) => revision <= shown);
    if (due.length === 0) return;
    this.#checks = this.#checks.filter((each) => !due.includes(each));
    for (const { revision, check } of due) check(revision);
  }

  /** Calls `take` without a limit, with a timeout, or with an abort signal. @returns undefined if it gave up */
  async withRandomTimeout<T>(
    app: RecipeProcess,
    random: SeededRandom,
    take: (opts: CallOptions) => Promise<T>,
  ): Promise<T | undefined> {
    const ms = 1 + random.nextInt(random.pick([20, 500, 3000]));
    const how = random.pick(['for ever', 'for ever', 'a while', 'until told'] as const);
    const opts = how === 'a while' ? { timeoutMs: ms } : how === 'until told' ? { signal: app.abortAfter(ms) } : {};
    try {
      return await take(opts);
    } catch (error) {
      const givenUp = error instanceof CoterieError && (error.code === 'ERR_TIMEOUT' || error.code === 'ERR_ABORTED');
      if (!givenUp) throw error;
      this.count('wait for a turn given up');
      return undefined;
    }
  }

  /**
   * Like {@link withRandomTimeout}, for a call that outlasts outages. It may end only through its options, through
   * closing, or because its member has stopped for good.
   */
  patiently<T>(
    app: RecipeProcess,
    random: SeededRandom,
    check: string,
    wait: (opts: CallOptions) => Promise<T>,
  ): Promise<T | undefined> {
    return this.withRandomTimeout(app, random, (opts) =>
      wait(opts).catch((error: unknown) => {
        const isExpected =
          (hasCode(error, 'ERR_TIMEOUT') && opts.timeoutMs !== undefined) ||
          (hasCode(error, 'ERR_ABORTED') && opts.signal?.aborted === true) ||
          (hasCode(error, 'ERR_CLOSED') && (app.closing || app.member.stopped === true));
        if (!isExpected && !app.member.dead) this.report(`${check}: a wait ends with ${String(error)}`);
        throw error;
      }),
    );
  }

  /** Observes a queue for a while. Holders must appear in order, and each must really have been one. */
  async observeHolders<T>(
    app: RecipeProcess,
    queue: string,
    random: SeededRandom,
    observe: (opts: EndlessOptions) => AsyncIterable<T>,
    holderIn: (seen: T) => { readonly token: number; readonly member: string } | undefined,
  ): Promise<void> {
    const signal = app.abortAfter(random.nextInt(5000));
    let last = 0;
    for await (const seen of observe({ signal })) {
      const holder = holderIn(seen);
      if (holder === undefined) continue;
      const { token, member } = holder;
      this.count('holder observed');
      if (token < last) this.report(`observed: ${queue} had ${last} and then ${token}`);
      last = token;
      this.whenRecorded(app, () => {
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

  /** Works under a grant: sleeps, blocks the process, and makes fenced writes. */
  async work(app: RecipeProcess, grant: Grant, random: SeededRandom): Promise<void> {
    const { held, token, queue } = grant;
    for (let n = random.nextInt(writesMax + 1); n > 0; n--) {
      await this.pass(app, random);
      this.ledger.resumed(grant);
      if (!(await this.write(app, held, queue, `${token} ${app.member.name} ${n}`))) return;
    }
  }

  /** Sleeps, or blocks the event loop, often for longer than the session's TTL. */
  async pass(app: RecipeProcess, random: SeededRandom): Promise<void> {
    const ms = random.nextInt(2.5 * app.ttlMs);
    const untilMs = this.world.time.now + ms;
    if (!random.chance(0.15) || untilMs > this.world.parameters.simulatedMs) {
      await app.rest(random.nextInt(sleepMsMax));
      return;
    }
    this.count('event loop blocked');
    await app.block(ms);
  }

  /** @returns false if the writer has lost its grant */
  async write(app: RecipeProcess, held: Handle, queue: string, value: string): Promise<boolean> {
    try {
      const key = QueueLedger.guardedBy(queue);
      // Two equivalent writes. The second backs off between its attempts.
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
