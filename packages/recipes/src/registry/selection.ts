import type { Instance, Known } from './instance.js';
import type { Outliers } from './outliers.js';

/** Who can be picked at a moment. */
export interface Selection {
  readonly instances: readonly Instance[];
  /** So few are well that all are taken, since it is more likely that what tells is wrong. */
  readonly panic: boolean;
  /** Until then nothing changes by itself. */
  readonly untilMs: number;
}

/** What is there to select from. */
export interface Field {
  readonly known: Iterable<Known>;
  readonly expired: Iterable<Known>;
  readonly outliers: Outliers;
}

/** Fewer than these say nothing of what tells: one that fails alone has failed. */
const panicLeast = 3;
/** For how long all are taken. What still fails then has failed. */
export const panicMs = 60_000;
/** In so many steps an instance comes to its whole weight, beginning with the first. */
const slowSteps = 10;
const warningShare = 0.5;

/** Selects who can be picked, and remembers since when it has had to take all. */
export class Selector {
  readonly #threshold: number;
  #panicSinceMs: number | undefined;

  /** @param threshold with a smaller part of all that is well, all are taken */
  constructor(threshold: number) {
    this.#threshold = threshold;
  }

  select({ known, expired, outliers }: Field, now: number): Selection {
    const well: Instance[] = [];
    const all: Instance[] = [];
    let untilMs = Infinity;
    for (const each of known) {
      const { status, id } = each.instance;
      // An instance that is still starting neither triggers panic mode nor receives calls in it.
      if (status === 'draining' || status === 'maintenance' || !each.hasPassed) continue;
      const { instance, nextMs } = weighed(each, now);
      all.push(instance);
      const outMs = outliers.untilMs(id);
      if (outMs > now) untilMs = Math.min(untilMs, outMs);
      else if (status !== 'critical') {
        well.push(instance);
        untilMs = Math.min(untilMs, nextMs);
      }
    }
    for (const { instance, expiredAtMs } of expired) {
      const overMs = expiredAtMs! + panicMs;
      if (overMs <= now) continue;
      all.push(instance);
      untilMs = Math.min(untilMs, overMs);
    }
    if (all.length < panicLeast || well.length >= all.length * this.#threshold) {
      this.#panicSinceMs = undefined;
      return { instances: weighty(well), panic: false, untilMs };
    }
    this.#panicSinceMs ??= now;
    const overMs = this.#panicSinceMs + panicMs;
    if (now >= overMs) return { instances: weighty(well), panic: false, untilMs };
    return { instances: all, panic: true, untilMs: Math.min(untilMs, overMs) };
  }
}

/** Who has no weight takes nothing, unless there is nobody else. */
function weighty(well: readonly Instance[]): readonly Instance[] {
  const some = well.filter(({ weight }) => weight > 0);
  return some.length === 0 ? well : some;
}

/** With the weight that it has at the moment. */
function weighed(
  { instance, slowStartMs, passingSinceMs }: Known,
  now: number,
): { readonly instance: Instance; readonly nextMs: number } {
  const stepMs = slowStartMs / slowSteps;
  const step = stepMs === 0 ? slowSteps : Math.floor((now - passingSinceMs) / stepMs) + 1;
  const slow = step >= 1 && step < slowSteps;
  const share = (slow ? step / slowSteps : 1) * (instance.status === 'warning' ? warningShare : 1);
  return {
    instance: share === 1 ? instance : Object.freeze({ ...instance, weight: instance.weight * share }),
    nextMs: slow ? passingSinceMs + step * stepMs : Infinity,
  };
}
