import { CoterieError, hasCode, type ErrorCode } from '@coterie/errors';
import { SeededRandom } from '@coterie/raft/testing';
import { NotedLeases } from '../clients/noted-leases.js';
import type { RunUntil } from '../run-until.js';
import type { ClientHost } from '../clients/client-host.js';
import type { SimWorld } from '../sim-world.js';
import { SimBarriers } from './barriers.js';
import { Caches } from './caches.js';
import { Deletions } from './deletions.js';
import { Discovery } from './discovery.js';
import { DoubleBarriers } from './double-barriers.js';
import { Elections } from './elections.js';
import { JobDrains } from './job-drains.js';
import { JobQueues } from './job-queues.js';
import { JobResults } from './job-results.js';
import { Jobs } from './jobs.js';
import { Latches } from './latches.js';
import { Mutexes } from './mutexes.js';
import { queueAt } from './queue-rules.js';
import { RateLimiters } from './rate-limiters.js';
import { RecipeContext, type RecipeUse, type RecipeUseClass } from './recipe-context.js';
import { recipeNames, type RecipeName } from './recipe-names.js';
import { RecipeProcess } from './recipe-process.js';
import { RegistryOutages } from './registry-outages.js';
import { ReadWriteLocks } from './rw-locks.js';
import { Semaphores } from './semaphores.js';
import { Services } from './services.js';
import { SimTopics } from './topics.js';

const uses: Readonly<Record<RecipeName, RecipeUseClass>> = {
  mutex: Mutexes,
  'read-write lock': ReadWriteLocks,
  semaphore: Semaphores,
  election: Elections,
  barrier: SimBarriers,
  'double barrier': DoubleBarriers,
  latch: Latches,
  cron: Jobs,
  singleton: Services,
  registry: Discovery,
  'registry outage': RegistryOutages,
  deletion: Deletions,
  cache: Caches,
  'rate limiter': RateLimiters,
  topic: SimTopics,
  'job results': JobResults,
  'job drains': JobDrains,
  'job queue': JobQueues,
};

/** In ms. */
const timesToLive = [400, 2000, 10_000];
/** A client's longest sleep between two operations, in ms. */
const paces = [20, 100, 300];
/** How long a client waits for a call before it may move on. The call stays open. */
const pollMs = 500;
const reopenChance = 0.02;
/** The most concurrent operations. Beyond it, clients wait. */
const openMax = 40;
/** How long the last calls, and the cleanup of their entries, may take on a healthy cluster, in ms. */
const waitLimitMs = 60_000;
const orphanMs = 5000;
const releaseEveryMs = 1000;
/** A lock that no other client uses. */
const inUse = 'in use';

/** Error codes that no fault may cause. */
const unexpectedCodes: ReadonlySet<ErrorCode> = new Set(['ERR_INVALID_ARGUMENT', 'ERR_DEADLOCK', 'ERR_TOO_MANY_OPS']);

/** A client's pending use of a recipe. */
interface Operation {
  readonly app: RecipeProcess;
  readonly what: string;
  readonly sinceMs: number;
}

/**
 * Recipe clients in every process of the cluster. Each process has its own store handle.
 *
 * A report starts with the name of the check that failed:
 *
 * - `grant`: grants follow queue order, at a revision that the process has seen. No token is issued twice.
 * - `fence`: a fenced write applies only while its token is valid, and never after a higher one.
 * - `held`: with equal clock rates, `held` is false once another client has the lock, even after a pause.
 * - `permits`: those in use never exceed the highest limit since the oldest was granted.
 * - `inside`: re-entering a mutex keeps the token, and two inner tasks take turns.
 * - `queue`: one write removes the entries of only one session.
 * - `work`, `hand-over`: a leader's entry stays while its work runs. Leadership goes to the named candidate.
 * - `observed`: observers see only actual holders, in token order.
 * - `barrier`, `latch`, `round`: a waiter proceeds only when its condition is met.
 * - `job`, `service`: a cron run with `claim: 'before'`, or a singleton call, happens at most once.
 * - `job queue`: order, delays, pauses and attempts are respected. Only a run that started after the last claim
 *   completes a job, with its effects in that revision. After the faults, one worker drains the queue.
 * - `job results`: only a job's holder writes its progress, and its result in the revision that completes it. `get` and
 *   `result` answer with a state that the id had during the call. A hook follows a stored end, at most once. Each
 *   start has a permit, and idle workers take none.
 * - `job drains`: a drain removes the jobs that wait throughout the call, and none that is added after it. It counts
 *   exactly the jobs that it removes, so none that a worker has claimed.
 * - `discovery`, `drained`: views show real states, in order. A picked instance was healthy in a state that its process
 *   has seen, and has not left if that process is connected.
 * - `cache`: no value is older than an applied invalidation, though level 2 deletes nothing.
 * - `rate limit`: no window exceeds the limit, scaled by the fastest clock, plus the leased blocks. A process's
 *   waits are granted in call order.
 * - `topic`: messages arrive in order, without gaps. A group processes or dead-letters each, within `maxInFlight`.
 * - `endless`, `ghosts`: on a healthy cluster, every call ends, and then only waiters and holders have entries.
 * - `leak`: after all stores close, no timer remains, and no key except semaphore limits.
 */
export class SimRecipes {
  readonly #world: SimWorld;
  readonly #context: RecipeContext;
  readonly #uses = new Map<RecipeName, RecipeUse>();
  readonly #leases: NotedLeases;
  readonly #apps = new Map<ClientHost, RecipeProcess>();
  readonly #closed: RecipeProcess[] = [];
  readonly #open = new Set<Operation>();
  readonly #random: SeededRandom;
  readonly #ttlMs: number;
  readonly #paceMs: number;

  constructor(world: SimWorld, seed: number) {
    this.#world = world;
    this.#leases = new NotedLeases(world);
    this.#context = new RecipeContext(world);
    const used = recipeNames.filter((name) => world.parameters.recipesUsed.includes(name));
    for (const name of used) {
      const use = new uses[name](this.#context);
      world.counts.declare(use.counts);
      this.#uses.set(name, use);
    }
    world.counts.declare(used.map(operationsOf));
    // Registered last, so that all ledgers see a revision first.
    world.events.on('revision', (revision) => this.#context.shown(revision));
    this.#random = new SeededRandom(Math.imul(seed, 0x9e3779b1) ^ 0x4ec1);
    this.#ttlMs = this.#random.pick(timesToLive);
    this.#paceMs = this.#random.pick(paces);
    for (let i = 0; i < world.parameters.recipeClients; i++)
      this.#keepActing(new SeededRandom(Math.imul(seed, 0x2545f491) ^ (0x4ec1 + i)));
  }

  #appOf(member: ClientHost): RecipeProcess {
    const known = this.#apps.get(member);
    if (known !== undefined) return known;
    const app = new RecipeProcess(this.#world, member, this.#leases.engine(member), this.#ttlMs, this.#random);
    this.#apps.set(member, app);
    return app;
  }

  #keepActing(random: SeededRandom): void {
    const { time, parameters } = this.#world;
    const again = (): void => time.schedule(1 + random.nextInt(this.#paceMs), act);
    const act = (): void => {
      if (time.now >= parameters.simulatedMs) return;
      const alive = this.#world.clientHosts.filter(({ process }) => !process.paused);
      if (alive.length === 0 || this.#pending().length >= openMax) {
        again();
        return;
      }
      const app = this.#appOf(random.pick(alive));
      if (random.chance(reopenChance)) this.#reopen(app);
      const operation = this.#begin(app, random);
      const poll = (): void => {
        if (!this.#open.has(operation) || app.member.dead || random.chance(0.2)) again();
        else time.schedule(pollMs, poll);
      };
      time.schedule(1 + random.nextInt(pollMs), poll);
    };
    again();
  }

  /** Closes an application's store with its pending work. Later clients in that process get a new one. */
  #reopen(app: RecipeProcess): void {
    this.#apps.delete(app.member);
    this.#context.count('store closed in the middle');
    const closing = { app, what: 'closing', sinceMs: this.#world.time.now };
    this.#open.add(closing);
    void app.close().then(() => {
      this.#open.delete(closing);
      this.#closed.push(app);
    });
  }

  #begin(app: RecipeProcess, random: SeededRandom): Operation {
    const [recipe, use] = random.pick([...this.#uses]);
    const operation = { app, what: recipe, sinceMs: this.#world.time.now };
    this.#open.add(operation);
    use.act(app, random).then(
      () => {
        this.#open.delete(operation);
        this.#context.count(operationsOf(recipe));
      },
      (error: unknown) => {
        this.#open.delete(operation);
        if (error instanceof CoterieError && !unexpectedCodes.has(error.code)) return;
        this.#world.report(
          `recipes: a client of ${operation.what} saw ${error instanceof Error ? error.stack : String(error)}`,
        );
      },
    );
    return operation;
  }

  /** The pending operations of running processes. */
  #pending(): readonly Operation[] {
    for (const operation of this.#open) if (operation.app.member.dead) this.#open.delete(operation);
    return [...this.#open];
  }

  /**
   * On the healed cluster: every call ends, only waiters and holders have entries, and closing the stores leaves
   * nothing behind.
   */
  async finish(runUntil: RunUntil): Promise<void> {
    const { recipeClients } = this.#world.parameters;
    if (recipeClients === 0 || this.#world.problems.length > 0) return;
    this.#releaseWaiters();
    if (!(await runUntil(() => this.#pending().length === 0, waitLimitMs))) {
      if (this.#world.problems.length > 0) return;
      const waiting = this.#pending().map(
        ({ app, what, sinceMs }) => `${what} at ${app.member.name} since ${sinceMs} ms`,
      );
      this.#world.report(`endless: calls do not end: ${waiting.join(', ')}`);
      return;
    }
    await this.#checkOrphans(runUntil);
    await this.#close(runUntil);
  }

  /** Releases clients that wait for others who will no longer come. */
  #releaseWaiters(): void {
    const [member] = this.#world.alive;
    if (member === undefined || this.#pending().length === 0) return;
    const app = this.#appOf(member);
    for (const use of this.#uses.values()) use.end?.(app).catch(() => undefined);
    this.#world.time.schedule(releaseEveryMs, () => this.#releaseWaiters());
  }

  /**
   * Checks that only waiters and holders have entries. Sessions are kept busy meanwhile, because an idle one would end
   * and delete any leaked entries.
   */
  async #checkOrphans(runUntil: RunUntil): Promise<void> {
    const { ledger } = this.#context;
    let over = false;
    const keepInUse = async (app: RecipeProcess): Promise<void> => {
      while (!over) {
        await (await app.locks.mutex(inUse).tryAcquire())?.close();
        await app.rest(this.#ttlMs / 3);
      }
    };
    const ends = this.#living().map(keepInUse);
    const left = () => ledger.left.filter(({ queue }) => queue !== queueAt('mutex', inUse));
    // Enough time for the sessions of dead processes to expire.
    if (!(await runUntil(() => left().length === 0, 3 * this.#ttlMs + orphanMs)))
      this.#world.report(
        `ghosts: nobody waits or holds, and there are ${left()
          .map(({ queue, entry }) => queue + entry.id)
          .join(', ')}`,
      );
    over = true;
    let ended = false;
    void Promise.allSettled(ends).then(() => (ended = true));
    await runUntil(() => ended, waitLimitMs);
  }

  #living(): readonly RecipeProcess[] {
    return [...this.#apps.values()].filter(({ member }) => !member.dead);
  }

  async #close(runUntil: RunUntil): Promise<void> {
    let cleared = false;
    const app = this.#appOf(this.#world.alive[0]!);
    const clear = async (use: RecipeUse): Promise<void> =>
      use.clear?.(app).catch(async (error: unknown) => {
        // Some worlds allow fewer waiting reads than there are recipes.
        if (!hasCode(error, 'ERR_OVERLOADED')) throw error;
        await app.rest(100);
        return clear(use);
      });
    void Promise.all([...this.#uses.values()].map(clear)).then(
      () => (cleared = true),
      (error: unknown) => this.#world.report(`recipes: clearing fails on a healthy cluster: ${String(error)}`),
    );
    if (!(await this.#ends('what is to stay is not taken away', () => cleared, runUntil))) return;
    let closed = 0;
    const apps = this.#living();
    for (const each of apps) void each.close().then(() => closed++);
    if (!(await this.#ends('a store does not close', () => closed === apps.length, runUntil))) return;
    const left = (): readonly string[] => [
      ...[...this.#context.keys].filter((key) => !isPermanent(key)),
      ...[...this.#closed, ...apps]
        .filter(({ member, timers }) => !member.dead && timers > 0)
        .map(({ member, timers }) => `${timers} timers of ${member.name}`),
    ];
    if (await runUntil(() => left().length === 0, waitLimitMs)) return;
    this.#world.report(`leak: this is left when all stores are closed: ${left().join(', ')}`);
  }

  async #ends(otherwise: string, condition: () => boolean, runUntil: RunUntil): Promise<boolean> {
    if (await runUntil(condition, waitLimitMs)) return true;
    if (this.#world.problems.length === 0) this.#world.report(`recipes: ${otherwise}`);
    return false;
  }
}

/** The name of the counter for a recipe's completed operations. */
function operationsOf(recipe: RecipeName): string {
  return `operations of ${recipe}`;
}

/** A semaphore's limit is permanent. */
function isPermanent(key: string): boolean {
  return /^~recipes\/semaphore\/[^/]*\/limit$/.test(key);
}
