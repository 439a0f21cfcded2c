/* eslint-disable @typescript-eslint/no-explicit-any -- of instances with any meta */
import type { Instance } from '../instance.js';

/** Information about the request that a balancer may use. */
export interface PickHints {
  /** Requests with the same key should go to the same instance, if the balancer supports that. */
  readonly hashKey?: string | undefined;
}

/** The outcome of a pick. */
export interface PickOutcome {
  /** Undefined if the pick ended without an outcome, for example because the caller aborted. */
  readonly ok?: boolean | undefined;
  readonly latencyMs: number;
}

/** A load balancing strategy. Balancers keep state, so use a separate one for each service. */
export interface Balancer {
  /**
   * Chooses the instance for a request.
   *
   * @param instances the available instances, in the same order in every process. The same array is passed until the
   *   list changes.
   * @returns one of them, or `undefined` for none
   */
  choose(instances: readonly Instance<any>[], hints: PickHints): Instance<any> | undefined;
  /** Called after each pick. */
  began?(instance: Instance<any>): void;
  /** Called when a pick ends. */
  ended?(instance: Instance<any>, outcome: PickOutcome): void;
}

/** How many removed instances may stay in a balancer's state before it is pruned. */
const removedMax = 1_000;

/** An instance with any metadata. */
export type Candidate = Instance<unknown>;

/** Returns a random number that is at least 0 and less than 1. */
export type RandomSource = () => number;

/** Wraps a balancer with another `choose`. The inner balancer is still notified of every pick. */
export function before(inner: Balancer, choose: Balancer['choose']): Balancer {
  return {
    choose,
    began: (instance) => inner.began?.(instance),
    ended: (instance, outcome) => inner.ended?.(instance, outcome),
  };
}

const unchangingLists = new WeakSet<readonly Candidate[]>();

/** Marks a list that keeps its instances. It is not frozen, because a custom balancer may sort it in place. */
export function unchanging<L extends readonly Candidate[]>(list: L): L {
  unchangingLists.add(list);
  return list;
}

/** How many different lists `perList` recognizes in an array that it has not seen. */
const recentMax = 8;

interface Computed<T> {
  readonly list: readonly Candidate[];
  readonly weights: readonly number[];
  readonly result: T;
}

/**
 * Computes something once for each list of instances. `compute` gets a private copy, and positions in its result refer
 * to that copy, because the caller's array may be reordered. A caller may also refill its own array or pass a new one
 * each time, so those are compared by their elements.
 */
export function perList<T>(compute: (list: readonly Candidate[]) => T): (instances: readonly Candidate[]) => T {
  const known = new WeakMap<readonly Candidate[], { readonly fixed: unknown; readonly computed: Computed<T> }>();
  const recent: Computed<T>[] = [];
  // Most picks use the same list as the one before, and a weak map would take a tenth of their time.
  let last: ReturnType<typeof known.get>;
  return (instances) => {
    if (instances === last?.fixed) return last.computed.result;
    last = known.get(instances);
    if (last !== undefined && (last.fixed === instances || isSame(last.computed.list, instances)))
      return last.computed.result;
    let computed = recent.find(
      ({ list, weights }) => isSame(list, instances) && list.every(({ weight }, at) => weight === weights[at]),
    );
    const isMarked = unchangingLists.has(instances);
    if (computed === undefined) {
      const list = [...instances];
      computed = { list, weights: list.map(({ weight }) => weight), result: compute(list) };
      // The result for a marked list is freed with that list.
      if (!isMarked && recent.unshift(computed) > recentMax) recent.pop();
    }
    known.set(instances, (last = { fixed: isMarked || Object.isFrozen(instances) ? instances : undefined, computed }));
    return computed.result;
  };
}

const isSame = (a: readonly Candidate[], b: readonly Candidate[]): boolean =>
  a.length === b.length && a.every((each, at) => each === b[at]);

/** Removes the entries of removed instances, once there are many of them. */
export function forget<T>(map: Map<string, T>, instances: readonly Candidate[]): void {
  if (map.size <= 2 * instances.length + removedMax) return;
  const present = new Set(instances.map(({ id }) => id));
  for (const id of map.keys()) if (!present.has(id)) map.delete(id);
}

/** Counts active requests per instance. Idle entries are kept, because deleting them costs more than counting. */
export class Pending {
  readonly #counts = new Map<string, { count: number }>();
  /** Idle entries are pruned at this size. */
  #pruneAt = removedMax;
  total = 0;

  of(id: string): number {
    return this.#counts.get(id)?.count ?? 0;
  }

  began(id: string): void {
    this.total++;
    const pending = this.#counts.get(id);
    if (pending !== undefined) pending.count++;
    else {
      if (this.#counts.size >= this.#pruneAt) this.#forgetIdle();
      this.#counts.set(id, { count: 1 });
    }
  }

  ended(id: string): void {
    this.total--;
    const pending = this.#counts.get(id);
    if (pending !== undefined) pending.count--;
  }

  #forgetIdle(): void {
    for (const [id, { count }] of this.#counts) if (count === 0) this.#counts.delete(id);
    this.#pruneAt = 2 * this.#counts.size + removedMax;
  }
}
