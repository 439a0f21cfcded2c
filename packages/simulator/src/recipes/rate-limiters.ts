import type { SeededRandom } from '@coterie/raft/testing';
import { createRateLimiter, type RateLimiter } from '@coterie/recipes';
import { PermitWindows } from './permit-windows.js';
import { RecipeUse } from './recipe-context.js';
import type { RecipeProcess } from './recipe-process.js';

const exact = { name: 'exact', rate: 4, perMs: 1000, burst: 6 };
const leased = { ...exact, name: 'leased', blockSize: 3 };

type Mode = 'exact' | 'leased';

/** One process's limiter. Its calls of `wait` are numbered from 1. */
interface Handle {
  readonly limiter: RateLimiter;
  readonly windows: PermitWindows;
  waits: number;
  lastGranted: number;
}

/** One hot key per mode, with `take` and `wait`. */
export class RateLimiters extends RecipeUse {
  override readonly counts = ['take granted', 'take denied', 'take without a quorum', 'wait for permits granted'];
  readonly #handles = new Map<RecipeProcess, Record<Mode, Handle>>();
  readonly #windows = {
    exact: new PermitWindows(this.context, exact),
    leased: new PermitWindows(this.context, leased),
  };

  override async act(app: RecipeProcess, random: SeededRandom): Promise<void> {
    const handle = this.#handlesIn(app)[random.pick(['exact', 'exact', 'leased'] as const)];
    const atOnce = (call: (cost: number) => Promise<void>): Promise<unknown> =>
      Promise.all(Array.from({ length: 1 + random.nextInt(3) }, () => call(random.pick([1, 1, 2]))));
    if (random.chance(0.3)) await atOnce((cost) => this.#wait(app, handle, cost, random));
    for (let n = 1 + random.nextInt(20); n > 0; n--) {
      await atOnce((cost) => this.#take(app, handle, cost));
      await app.rest(random.nextInt(200));
    }
  }

  async #take(app: RecipeProcess, { limiter, windows }: Handle, cost: number): Promise<void> {
    const calledMs = this.context.world.time.now;
    const { ok, degraded } = await limiter.take('hot', cost);
    this.context.count(ok ? 'take granted' : degraded === true ? 'take without a quorum' : 'take denied');
    if (ok) windows.granted({ app, calledMs, cost });
  }

  async #wait(app: RecipeProcess, handle: Handle, cost: number, random: SeededRandom): Promise<void> {
    const calledMs = this.context.world.time.now;
    const number = ++handle.waits;
    const wrong = (why: string): void => this.context.report(`rate limit: wait ${number} of ${app.member.name} ${why}`);
    const result = await this.context.patiently(app, random, 'rate limit', (opts) =>
      handle.limiter.wait('hot', cost, opts),
    );
    if (result === undefined) return;
    if (!result.ok) wrong('ends without permits');
    if (number < handle.lastGranted) wrong(`is granted after its wait ${handle.lastGranted}`);
    handle.lastGranted = number;
    handle.windows.granted({ app, calledMs, cost });
    this.context.count('wait for permits granted');
  }

  #handlesIn(app: RecipeProcess): Record<Mode, Handle> {
    const { kv, clock } = app;
    const handle = (limiter: RateLimiter, mode: Mode): Handle => ({
      limiter,
      windows: this.#windows[mode],
      waits: 0,
      lastGranted: 0,
    });
    const handles = this.#handles.get(app) ?? {
      exact: handle(createRateLimiter(kv, { ...exact, clock }), 'exact'),
      leased: handle(createRateLimiter(kv, { ...leased, clock, mode: 'leased', leaseMs: 1000 }), 'leased'),
    };
    this.#handles.set(app, handles);
    return handles;
  }
}
