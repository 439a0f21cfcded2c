import type { Instance, Known } from './instance.js';
import type { Outliers } from './outliers.js';

/** The instances that can be picked at one moment. */
export interface Selection {
  readonly instances: readonly Instance[];
  /** So few are healthy that the health reports are probably wrong, so all are included. */
  readonly panic: boolean;
  /** The selection is valid until this time, unless the instances change. */
  readonly untilMs: number;
}

/** The input of a selection. */
export interface InstancePool {
  readonly known: Iterable<Known>;
  readonly expired: Iterable<Known>;
  readonly outliers: Outliers;
  /** The instances whose last call from this process failed. */
  readonly failed?: WeakSet<Instance>;
}

/** Panic mode needs this many instances. With fewer, a failure is no evidence of wrong health reports. */
const panicInstancesMin = 3;
/** How long panic mode lasts. After that, the failures are believed. */
export const panicMs = 60_000;
/** Slow start raises an instance's weight in this many steps, of which the first applies at once. */
const slowSteps = 10;
const warningShare = 0.5;

/** Selects the instances that can be picked, and tracks panic mode. */
export class Selector {
  readonly #threshold: number;
  #panicSinceMs: number | undefined;

  /** @param threshold panic mode starts when less than this fraction of the instances is healthy */
  constructor(threshold: number) {
    this.#threshold = threshold;
  }

  select({ known, expired, outliers, failed }: InstancePool, now: number): Selection {
    const healthy: Instance[] = [];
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
        healthy.push(instance);
        untilMs = Math.min(untilMs, nextMs);
      }
    }
    for (const { instance, expiredAtMs } of expired) {
      const overMs = expiredAtMs! + panicMs;
      // A failed call confirms the expiry.
      if (overMs <= now || (healthy.length > 0 && failed?.has(instance) === true)) continue;
      all.push(instance);
      untilMs = Math.min(untilMs, overMs);
    }
    if (all.length < panicInstancesMin || healthy.length >= all.length * this.#threshold) {
      this.#panicSinceMs = undefined;
      return { instances: withWeight(healthy), panic: false, untilMs };
    }
    this.#panicSinceMs ??= now;
    const overMs = this.#panicSinceMs + panicMs;
    if (now >= overMs) return { instances: withWeight(healthy), panic: false, untilMs };
    return { instances: all, panic: true, untilMs: Math.min(untilMs, overMs) };
  }
}

/** Instances with weight 0 are left out, unless there are no others. */
function withWeight(healthy: readonly Instance[]): readonly Instance[] {
  const some = healthy.filter(({ weight }) => weight > 0);
  return some.length === 0 ? healthy : some;
}

/** The instance with its current weight. */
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
