import { fastestRate } from '../faults/clock-faults.js';
import type { RecipeContext } from './recipe-context.js';
import type { RecipeProcess } from './recipe-process.js';

/** The options of a limiter. `blockSize` is set in leased mode. */
export interface Limit {
  readonly name: string;
  readonly rate: number;
  readonly perMs: number;
  readonly burst: number;
  readonly blockSize?: number;
}

interface Grant {
  readonly app: RecipeProcess;
  readonly calledMs: number;
  readonly cost: number;
}

/** The grants of one key. No window of real time may hold more than the limit allows. */
export class PermitWindows {
  readonly #context: RecipeContext;
  readonly #limit: Limit;
  /** The latest call first. */
  readonly #grants: Grant[] = [];

  constructor(context: RecipeContext, limit: Limit) {
    this.#context = context;
    this.#limit = limit;
  }

  /** Checks every window that ends now. A grant counts if it was called and answered within the window. */
  granted(grant: Grant): void {
    const { time, counts, parameters } = this.#context.world;
    const { name, rate, perMs, burst, blockSize = 0 } = this.#limit;
    this.#grants.unshift(grant);
    this.#grants.sort((a, b) => b.calledMs - a.calledMs);
    // Clocks may show any time, but a clock that runs fast refills faster.
    const speed = counts.of('clock fast or slow') === 0 ? 1 : fastestRate(parameters.options.leaseReads);
    const apps = new Set<RecipeProcess>();
    let permits = 0;
    for (const { app, calledMs, cost } of this.#grants) {
      permits += cost;
      apps.add(app);
      // Log time is rounded to whole milliseconds.
      const windowMs = time.now - calledMs + 1;
      if (permits <= burst + (speed * windowMs * rate) / perMs + apps.size * blockSize) continue;
      this.#context.report(`rate limit: ${permits} permits of '${name}' from ${calledMs} to ${time.now} ms`);
      return;
    }
  }
}
