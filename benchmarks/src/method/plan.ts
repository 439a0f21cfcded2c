import { turnsMin } from './stability.js';

/** What a row needs of the method. */
export interface RowNeeds {
  /** The first calls of fresh processes, which are measured separately. */
  readonly cold?: number | undefined;
  /** Calls that are made one at a time before the warm-up, because many clients share too few commits. */
  readonly serial?: number | undefined;
  /** The calls of the warm-up. Zero means that the row has only cold figures. */
  readonly warmUp: number;
  /** For loads that need time to build up a queue. Calls that finish after the turn do not count toward the rate. */
  readonly longTurns?: boolean | undefined;
}

/** The calls and turns of each system in one round. */
export interface Plan {
  readonly cold: number;
  readonly serial: number;
  readonly warmUp: number;
  /** Bounds the time of the cold calls, and that of each part of the warm-up. */
  readonly countedMsMax: number;
  /** The figures only show that a case works, so shortfalls are not worth a note. */
  readonly rough: boolean;
  readonly turnMs: number;
  readonly cutOff: boolean;
  readonly turnsMin: number;
  /** The bound while a ratio is unstable. */
  readonly turnsMax: number;
  /** The bound while a system has not reached its `operationsMin`. */
  readonly turnsForOperationsMax: number;
}

/** The options that change a plan. */
export interface Timing {
  readonly quick: boolean;
  /** A fixed measured time per row. */
  readonly seconds?: number | undefined;
}

const turnMs = { short: 500, long: 1_500 };
const measuredMs = { min: 3_000, max: 8_000, forOperationsMax: 45_000 };
const countedMsMax = 60_000;
const quickSeconds = 0.5;
const roughDivisor = 20;
/** Code that runs once per commit is compiled after about 3,000 commits, and code per call after 16,000 calls. */
const counts = { few: { cold: 1_000, warmUp: 3_000 }, many: { cold: 5_000, serial: 3_000, warmUp: 20_000 } };
const fewClientsMax = 8;

/** The usual needs of a row on new processes. */
export const countsFor = (clients: number): RowNeeds => (clients <= fewClientsMax ? counts.few : counts.many);

/** Rows shorter than a second only show that a case works, so they save time wherever they can. */
export const isRough = ({ quick, seconds }: Timing): boolean => (seconds === undefined ? quick : seconds < 1);

/** The plan of a row. */
export function planOf({ cold = 0, serial = 0, warmUp, longTurns = false }: RowNeeds, timing: Timing): Plan {
  const usualMs = longTurns ? turnMs.long : turnMs.short;
  const turnsIn = (ms: number): number => Math.ceil(ms / usualMs);
  const usual: Plan = {
    cold,
    serial,
    warmUp,
    countedMsMax,
    rough: isRough(timing),
    turnMs: usualMs,
    cutOff: longTurns,
    turnsMin: Math.max(turnsMin, turnsIn(measuredMs.min)),
    turnsMax: turnsIn(measuredMs.max),
    turnsForOperationsMax: turnsIn(measuredMs.forOperationsMax),
  };
  const seconds = timing.seconds ?? (timing.quick ? quickSeconds : undefined);
  if (seconds === undefined) return usual;
  const turns = turnsIn(1_000 * seconds);
  const fixed = { turnMs: (1_000 * seconds) / turns, turnsMin: turns, turnsMax: turns, turnsForOperationsMax: turns };
  if (!usual.rough) return { ...usual, ...fixed };
  const fewer = (calls: number): number => Math.ceil(calls / roughDivisor);
  return {
    ...usual,
    ...fixed,
    cold: fewer(cold),
    serial: fewer(serial),
    warmUp: fewer(warmUp),
    countedMsMax: 1_000 * seconds,
  };
}
