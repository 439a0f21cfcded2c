import { CoterieError, type ErrorCode } from '@coterie/errors';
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
import { JobQueues } from './job-queues.js';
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
  'job queue': JobQueues,
};

/** In ms. */
const timesToLive = [400, 2000, 10_000];
/** Longest rest of a client between two things that it does, in ms. */
const paces = [20, 100, 300];
/** How long a client waits before it may turn to something else; the call goes on. */
const pollMs = 500;
const reopenChance = 0.02;
/** Things that are under way at once: beyond them clients wait. */
const openMax = 40;
/** How long the last calls, and the entries of those that are over, may take on a healthy cluster, in ms. */
const waitLimitMs = 60_000;
const ghostMs = 5000;
const letGoMs = 1000;
/** A lock that nobody else uses. */
const inUse = 'in use';

/** What an application may never be told, whatever goes wrong around it. */
const never: ReadonlySet<ErrorCode> = new Set(['ERR_INVALID_ARGUMENT', 'ERR_DEADLOCK', 'ERR_TOO_MANY_OPS']);

/** Something that a client does with a recipe. */
interface Stay {
  readonly app: RecipeProcess;
  readonly what: string;
  readonly sinceMs: number;
}

/** Clients that use recipes, in every process of the cluster, each over a store of its own. */
export class SimRecipes {
  readonly #world: SimWorld;
  readonly #context: RecipeContext;
  readonly #uses: readonly RecipeUse[];
  readonly #leases: NotedLeases;
  readonly #apps = new Map<ClientHost, RecipeProcess>();
  readonly #closed: RecipeProcess[] = [];
  readonly #open = new Set<Stay>();
  readonly #random: SeededRandom;
  readonly #ttlMs: number;
  readonly #paceMs: number;

  constructor(world: SimWorld, seed: number) {
    this.#world = world;
    this.#leases = new NotedLeases(world);
    this.#context = new RecipeContext(world);
    const used = recipeNames.filter((name) => world.parameters.recipesUsed.includes(name));
    this.#uses = used.map((name) => new uses[name](this.#context));
    world.counts.declare(this.#uses.map(operationsOf));
    // Behind all of them.
    world.onRevision((revision) => this.#context.shown(revision));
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
      if (alive.length === 0 || this.#stays().length >= openMax) {
        again();
        return;
      }
      const app = this.#appOf(random.pick(alive));
      if (random.chance(reopenChance)) this.#reopen(app);
      const stay = this.#begin(app, random);
      const look = (): void => {
        if (!this.#open.has(stay) || app.member.dead || random.chance(0.2)) again();
        else time.schedule(pollMs, look);
      };
      time.schedule(1 + random.nextInt(pollMs), look);
    };
    again();
  }

  /** An application closes its store, with all that goes on there, and others of its process go on with a new one. */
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

  #begin(app: RecipeProcess, random: SeededRandom): Stay {
    const use = random.pick(this.#uses);
    const stay = { app, what: use.recipe, sinceMs: this.#world.time.now };
    this.#open.add(stay);
    use.act(app, random).then(
      () => {
        this.#open.delete(stay);
        this.#context.count(operationsOf(use));
      },
      (error: unknown) => {
        this.#open.delete(stay);
        if (error instanceof CoterieError && !never.has(error.code)) return;
        this.#world.report(
          `recipes: a client of ${stay.what} saw ${error instanceof Error ? error.stack : String(error)}`,
        );
      },
    );
    return stay;
  }

  /** What is under way where processes live. */
  #stays(): readonly Stay[] {
    for (const stay of this.#open) if (stay.app.member.dead) this.#open.delete(stay);
    return [...this.#open];
  }

  /**
   * The cluster is healthy and nobody comes any more: every call ends, who does not wait or hold has no entry, and when
   * the processes let go of their stores nothing is left.
   */
  async finish(runUntil: RunUntil): Promise<void> {
    const { recipeClients } = this.#world.parameters;
    if (recipeClients === 0 || this.#world.problems.length > 0) return;
    this.#letGo();
    if (!(await runUntil(() => this.#stays().length === 0, waitLimitMs))) {
      if (this.#world.problems.length > 0) return;
      const waiting = this.#stays().map(
        ({ app, what, sinceMs }) => `${what} at ${app.member.name} since ${sinceMs} ms`,
      );
      this.#world.report(`endless: calls do not end: ${waiting.join(', ')}`);
      return;
    }
    await this.#checkGhosts(runUntil);
    await this.#close(runUntil);
  }

  /** Whoever waits for others who do not come any more gets what it waits for. */
  #letGo(): void {
    const [member] = this.#world.alive;
    if (member === undefined || this.#stays().length === 0) return;
    const app = this.#appOf(member);
    for (const use of this.#uses) use.end?.(app).catch(() => undefined);
    this.#world.time.schedule(letGoMs, () => this.#letGo());
  }

  /**
   * Who neither waits nor holds has no entry. Sessions are kept in use meanwhile: an idle one ends, and would take with
   * it what somebody has left behind.
   */
  async #checkGhosts(runUntil: RunUntil): Promise<void> {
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
    // Sessions of the dead end in that time.
    if (!(await runUntil(() => left().length === 0, 3 * this.#ttlMs + ghostMs)))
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
        if (!(error instanceof CoterieError && error.code === 'ERR_OVERLOADED')) throw error;
        await app.rest(100);
        return clear(use);
      });
    void Promise.all(this.#uses.map(clear)).then(
      () => (cleared = true),
      (error: unknown) => this.#world.report(`recipes: clearing fails on a healthy cluster: ${String(error)}`),
    );
    if (!(await this.#ends('what is to stay is not taken away', () => cleared, runUntil))) return;
    let closed = 0;
    const apps = this.#living();
    for (const each of apps) void each.close().then(() => closed++);
    if (!(await this.#ends('a store does not close', () => closed === apps.length, runUntil))) return;
    const left = (): readonly string[] => [
      ...[...this.#context.keys].filter((key) => !isToStay(key)),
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

/** The name by which what clients have done with a recipe, from the beginning to the end, is counted. */
function operationsOf({ recipe }: RecipeUse): string {
  return `operations of ${recipe}`;
}

/** The limit of a semaphore is set for good. */
function isToStay(key: string): boolean {
  return /^~recipes\/semaphore\/[^/]*\/limit$/.test(key);
}
