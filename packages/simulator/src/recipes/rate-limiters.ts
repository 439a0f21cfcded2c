import type { SeededRandom } from '@coterie/raft/testing';
import { createRateLimiter, type RateLimiter } from '@coterie/recipes';
import { fastestRate } from '../faults/clock-faults.js';
import { RecipeUse } from './recipe-context.js';
import type { RecipeProcess } from './recipe-process.js';

const limit = { rate: 4, perMs: 1000, burst: 6 };
const blockSize = 3;

type Mode = 'exact' | 'leased';

interface Grant {
  readonly app: RecipeProcess;
  readonly calledMs: number;
  readonly cost: number;
}

/** One hot key per mode. No window of real time may hold more grants than the limit allows. */
export class RateLimiters extends RecipeUse {
  override readonly counts = ['take granted', 'take denied', 'take without a quorum'];
  readonly #limiters = new Map<RecipeProcess, Record<Mode, RateLimiter>>();
  /** The latest call first. */
  readonly #grants: Record<Mode, Grant[]> = { exact: [], leased: [] };

  override async act(app: RecipeProcess, random: SeededRandom): Promise<void> {
    const mode = random.pick(['exact', 'exact', 'leased'] as const);
    const limiter = this.#limitersIn(app)[mode];
    const take = async (cost: number): Promise<void> => {
      const calledMs = this.context.world.time.now;
      const { ok, degraded } = await limiter.take('hot', cost);
      this.context.count(ok ? 'take granted' : degraded === true ? 'take without a quorum' : 'take denied');
      if (ok) this.#check(mode, { app, calledMs, cost });
    };
    for (let n = 1 + random.nextInt(20); n > 0; n--) {
      await Promise.all(Array.from({ length: 1 + random.nextInt(3) }, () => take(random.pick([1, 1, 2]))));
      await app.rest(random.nextInt(200));
    }
  }

  /** Checks every window that ends now. A take counts if it was called and answered within the window. */
  #check(mode: Mode, grant: Grant): void {
    const { time, counts, parameters } = this.context.world;
    const grants = this.#grants[mode];
    grants.unshift(grant);
    grants.sort((a, b) => b.calledMs - a.calledMs);
    // Clocks may show any time, but a clock that runs fast refills faster.
    const speed = counts.of('clock fast or slow') === 0 ? 1 : fastestRate(parameters.options.leaseReads);
    const apps = new Set<RecipeProcess>();
    let permits = 0;
    for (const { app, calledMs, cost } of grants) {
      permits += cost;
      if (mode === 'leased') apps.add(app);
      // Log time is rounded to whole milliseconds.
      const windowMs = time.now - calledMs + 1;
      if (permits <= limit.burst + (speed * windowMs * limit.rate) / limit.perMs + apps.size * blockSize) continue;
      this.context.report(`rate limit: ${permits} permits in ${mode} mode from ${calledMs} to ${time.now} ms`);
      return;
    }
  }

  #limitersIn(app: RecipeProcess): Record<Mode, RateLimiter> {
    const { kv, clock } = app;
    const limiters = this.#limiters.get(app) ?? {
      exact: createRateLimiter(kv, { ...limit, clock, name: 'exact' }),
      leased: createRateLimiter(kv, { ...limit, clock, name: 'leased', mode: 'leased', blockSize, leaseMs: 1000 }),
    };
    this.#limiters.set(app, limiters);
    return limiters;
  }
}
