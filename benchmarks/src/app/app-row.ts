import { quantile } from '../costs/quantile.js';
import { verdictOf, type Verdict } from '../method/stability.js';
import { sumOfCodes } from '../row.js';
import type { MicroRow } from '../suite.js';
import type { ShopRound } from './measure-round.js';
import type { Usage } from './meter.js';

/** The costs of a request under one load. */
export interface RequestCosts {
  readonly requests: number;
  /** Of all workers and Redis servers. Undefined outside Linux. */
  readonly cpuMsPerRequest?: number | undefined;
  /** Committed log entries. Undefined for Redis. */
  readonly commitsPerRequest?: number | undefined;
}

/** One system in one layout, over all rounds. The rate and its margins are those of the saturating load. */
export interface AppRow extends MicroRow, Verdict {
  readonly saturated: RequestCosts;
  readonly scheduled: RequestCosts & { readonly p50Ms: number; readonly p99Ms: number };
  /** Failed requests, and jobs that did not run exactly once. */
  readonly errors: number;
  /** By cause. */
  readonly errorCodes: Readonly<Record<string, number>>;
}

const sum = (values: readonly number[]): number => values.reduce((total, value) => total + value, 0);

/** Percentiles and costs cover the requests of all rounds together. */
export function appRow(layout: string, system: string, rounds: readonly ShopRound[]): AppRow {
  const saturated = rounds.map((round) => round.saturated);
  const scheduled = rounds.map((round) => round.scheduled.get(system)!.figures);
  const latenciesMs = scheduled.flatMap((usage) => usage.latenciesMs);
  const verdict = verdictOf(saturated, system);
  const errorCodes = sumOfCodes(rounds.map(({ failures }) => failures.get(system)!));
  return {
    case: layout,
    system,
    ...verdict,
    usPerOp: 1e6 / verdict.opsPerSec,
    saturated: costsOf(saturated.map((phase) => phase.get(system)!.figures)),
    scheduled: { ...costsOf(scheduled), p50Ms: quantile(latenciesMs, 0.5), p99Ms: quantile(latenciesMs, 0.99) },
    errors: sum(Object.values(errorCodes)),
    errorCodes,
  };
}

function costsOf(usages: readonly Usage[]): RequestCosts {
  const requests = sum(usages.map((usage) => usage.requests));
  const perRequest = (totalOf: (usage: Usage) => number): number | undefined => {
    const cost = sum(usages.map(totalOf)) / requests;
    return Number.isFinite(cost) ? cost : undefined;
  };
  return {
    requests,
    cpuMsPerRequest: perRequest(({ cpuUs = NaN }) => cpuUs / 1_000),
    commitsPerRequest: perRequest(({ commits = NaN }) => commits),
  };
}
