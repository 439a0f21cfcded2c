// The rule that decides whether a ratio is stable. benchmarks/README.md states it for readers of the figures.
import { otherName } from './other-build.js';
import { totalOf, type TurnResult } from './turn-limit.js';

/** A ratio is stable if its margin is at most this. */
export const marginPercentMax = 10;
/** With fewer turns, the sample is too small for a confidence interval. */
export const turnsMin = 4;

/** What one system did in a round. All systems have the same number of turns, and equal indexes are pairs. */
export interface Series {
  readonly turns: readonly TurnResult[];
  /** What the system did not reach in time, such as the end of its warm-up. */
  readonly shortfall?: string | undefined;
}

/** One row on one start of its systems, by system. */
export type Round = ReadonlyMap<string, Series>;

/** The uncertainty of a figure. */
export interface Margin {
  /** Missing if there were too few turns or calls to estimate it. */
  readonly marginPercent?: number;
  readonly unresolved?: true;
}

/** A system's throughput divided by that of another. */
export interface Ratio extends Margin {
  readonly against: string;
  readonly value: number;
}

/** A row is unresolved if one of its ratios is. A system that ran alone has the margin of its own rate instead. */
export interface Verdict extends Margin {
  /** All measured calls divided by all measured time, so rare work such as a checkpoint counts in proportion. */
  readonly opsPerSec: number;
  readonly turns: number;
  readonly ratios?: readonly Ratio[];
  readonly note?: string;
}

/** The systems by which the throughput of `system` is divided: etcd or Redis, and the same setup of another build. */
export function comparedWith(system: string, present: readonly string[]): string[] {
  const variant = /-(solo|recommended)$/.exec(system)?.[0] ?? '';
  const baselines = ['etcd-go', 'redis-always', 'redis', 'bullmq'].map((name) => name + variant);
  if (baselines.includes(system)) return [];
  return [...baselines, otherName(system)].filter((name) => name !== system && present.includes(name));
}

/** Whether more turns are unnecessary. They would not remedy a shortfall, so that is ignored. */
export const isStable = (round: Round): boolean =>
  [...round.keys()].every((system) =>
    referencesOf(system, round).every((against) => marginPercentOf([round], system, against) <= marginPercentMax),
  );

/** The figures of one system over all rounds of a row. */
export function verdictOf(rounds: readonly Round[], system: string): Verdict {
  const turns = turnsOf(rounds, system);
  const shortfallsOf = (name: string): string[] => rounds.flatMap((round) => round.get(name)!.shortfall ?? []);
  const marginOf = (against: string | undefined): Margin => {
    const percent = marginPercentOf(rounds, system, against);
    const complete = shortfallsOf(system).length + shortfallsOf(against ?? system).length === 0;
    return {
      ...(Number.isFinite(percent) ? { marginPercent: percent } : {}),
      ...(complete && percent <= marginPercentMax ? {} : { unresolved: true }),
    };
  };
  const [note] = shortfallsOf(system);
  const figures = { opsPerSec: rateOf(turns), turns: turns.length, ...(note === undefined ? {} : { note }) };
  const references = referencesOf(system, rounds[0]!);
  if (references.length === 0) return figures;
  if (references[0] === undefined) return { ...figures, ...marginOf(undefined) };
  const ratios = references.map((against): Ratio => {
    const other = rateOf(turnsOf(rounds, against!));
    return { against: against!, value: other === 0 ? 0 : figures.opsPerSec / other, ...marginOf(against) };
  });
  return { ...figures, ratios, ...(ratios.some(({ unresolved }) => unresolved) ? { unresolved: true } : {}) };
}

/** The text that follows a figure, such as ` ±14% unresolved`. */
export const marginText = ({ marginPercent, unresolved }: Margin = {}): string =>
  (marginPercent === undefined ? '' : ` ±${Math.ceil(marginPercent)}%`) + (unresolved ? ' unresolved' : '');

/** `undefined` stands for the system's own rate. A system that is only a divisor has no references. */
function referencesOf(system: string, round: Round): (string | undefined)[] {
  const present = [...round.keys()];
  const others = comparedWith(system, present);
  const isDivisor = present.some((name) => comparedWith(name, present).includes(system));
  return others.length > 0 || isDivisor ? others : [undefined];
}

const turnsOf = (rounds: readonly Round[], system: string): TurnResult[] =>
  rounds.flatMap((round) => round.get(system)!.turns);

function rateOf(turns: readonly TurnResult[]): number {
  const { operations, ms } = totalOf(turns);
  return ms === 0 ? 0 : (1_000 * operations) / ms;
}

/**
 * The larger of the 95 % confidence interval over the pairs of turns, and half the range of the rounds. The turns of
 * one round cannot show what differs between starts of a process, such as the decisions of the JIT compiler.
 */
function marginPercentOf(rounds: readonly Round[], system: string, against: string | undefined): number {
  const logRatio = (of: readonly Round[], without = -1): number => {
    const logRate = (name: string): number => Math.log(rateOf(turnsOf(of, name).filter((_, i) => i !== without)));
    return logRate(system) - (against === undefined ? 0 : logRate(against));
  };
  const { length } = turnsOf(rounds, system);
  if (length < turnsMin) return Infinity;
  // The jackknife, because a ratio of totals is not a mean of the turns' ratios.
  const estimates = Array.from({ length }, (_, i) => logRatio(rounds, i));
  const mean = estimates.reduce((sum, each) => sum + each) / length;
  const variance = ((length - 1) / length) * estimates.reduce((sum, each) => sum + (each - mean) ** 2, 0);
  const ofRounds = rounds.map((round) => logRatio([round]));
  const halfRange = (Math.max(...ofRounds) - Math.min(...ofRounds)) / 2;
  const margin = Math.max(studentT(length - 1) * Math.sqrt(variance), halfRange);
  return Number.isNaN(margin) ? Infinity : Math.round(1_000 * Math.expm1(margin)) / 10;
}

/** The 97.5 % quantile of Student's t, within 1 % from three degrees of freedom on (Abramowitz and Stegun, 26.7.5). */
const studentT = (freedom: number): number => 1.96 + 2.372 / freedom + 2.823 / freedom ** 2 + 2.556 / freedom ** 3;
