import type { Worker } from '../load/worker.js';
import type { RowNeeds } from '../method/plan.js';
import type { TurnLimit, TurnResult } from '../method/turn-limit.js';
import type { SuiteOptions } from '../suite.js';

/** Runs one turn on a deployment. */
export type RunTurn = (limit: TurnLimit) => Promise<TurnResult & { readonly latenciesMs?: readonly number[] }>;

/** One row of a suite. */
export interface RecipeCase {
  readonly what: string;
  /** The calls in flight per process. */
  readonly clients: (options: SuiteOptions) => number;
  /** Default: `countsFor` the clients. */
  readonly counts?: RowNeeds;
  /** The case has no meaning in a single process. */
  readonly needsSeveral?: boolean;
  prepare(members: readonly Worker[], options: SuiteOptions): Promise<RunTurn>;
}

/** Cases that compare a recipe or an adapter with Redis. */
export interface Recipe {
  readonly name: string;
  /** The name of the system that runs on Redis. */
  readonly baseline: 'redis' | 'bullmq';
  /** A module that ends in `obeyOrders`. */
  readonly program: URL;
  readonly cases: Readonly<Record<string, RecipeCase>>;
}
