// The method of the published benchmarks: cold calls, a warm-up by count, then short turns until the ratios are stable.
import type { Plan } from './plan.js';
import { isStable, type Series } from './stability.js';
import { Suspension, type ProcessGroup } from './suspension.js';
import { totalOf, type TurnLimit, type TurnResult } from './turn-limit.js';

/** A running system whose clients are prepared for a row. */
export interface Contender<Figures> {
  readonly name: string;
  /** Its servers and clients. */
  readonly processes: ProcessGroup;
  /** The measured calls that it needs for a representative figure. */
  readonly operationsMin?: number | undefined;
  run(limit: TurnLimit): Promise<TurnResult>;
  /** Returns its other figures, such as latencies, for the turns since the last mark. */
  mark(): Promise<Figures>;
}

/** The turns and the other figures of each system. */
export type Phase<Figures> = ReadonlyMap<string, Series & { readonly figures: Figures }>;

/** The phases that the plan asked for. */
export interface Phases<Figures> {
  readonly cold?: Phase<Figures>;
  readonly warm?: Phase<Figures>;
}

/** The turns of a counted phase. A slow system needs more, because a turn also ends after `countedTurnMs`. */
const countedSteps = { 'cold calls': 5, 'serial calls': 10, 'warm-up calls': 10 };
const countedTurnMs = 1_000;
/** A call that never finishes must not stop the suite forever. */
const overtimeMsMax = 60_000;

/** Measures one round of a row. @throws Error that names the system which failed */
export async function alternate<Figures>(
  contenders: readonly Contender<Figures>[],
  plan: Plan,
  signal: AbortSignal,
): Promise<Phases<Figures>> {
  const suspension = new Suspension(contenders.map(({ processes }) => processes));
  try {
    const alternation = new Alternation(contenders, plan, suspension, signal);
    const coldCalls = (): Promise<Series[]> => alternation.count(plan.cold, 'cold calls');
    const cold = plan.cold === 0 ? {} : { cold: await alternation.marked(coldCalls) };
    if (plan.warmUp === 0) return cold;
    const warmUp = [
      await alternation.count(plan.serial, 'serial calls'),
      await alternation.count(plan.warmUp, 'warm-up calls'),
    ];
    return { ...cold, warm: await alternation.marked(() => alternation.untilStable(warmUp)) };
  } finally {
    suspension.close();
  }
}

/** Its arrays are in the order of the contenders. */
class Alternation<Figures> {
  readonly #contenders: readonly Contender<Figures>[];
  readonly #plan: Plan;
  readonly #suspension: Suspension;
  readonly #signal: AbortSignal;

  constructor(contenders: readonly Contender<Figures>[], plan: Plan, suspension: Suspension, signal: AbortSignal) {
    this.#contenders = contenders;
    this.#plan = plan;
    this.#suspension = suspension;
    this.#signal = signal;
  }

  async marked(measure: () => Promise<Series[]>): Promise<Phase<Figures>> {
    await this.#each(0, (contender) => contender.mark());
    const series = await measure();
    const figures = await this.#each(0, (contender) => contender.mark());
    return new Map(
      series.map(({ turns, shortfall }, i) => [
        this.#contenders[i]!.name,
        { turns, shortfall: this.#plan.rough ? undefined : shortfall, figures: figures[i]! },
      ]),
    );
  }

  /** No system gets more than a step ahead of the slowest. One that finished early would go idle, and checkpoint. */
  async count(total: number, what: keyof typeof countedSteps): Promise<Series[]> {
    const { countedMsMax } = this.#plan;
    const ms = Math.min(countedTurnMs, countedMsMax);
    const serial = what === 'serial calls';
    const turns = this.#contenders.map((): TurnResult[] => []);
    for (;;) {
      const totals = turns.map(totalOf);
      const slowest = Math.min(...totals.map(({ operations }) => operations));
      if (slowest >= total || totals.some((each) => each.ms >= countedMsMax)) {
        return totals.map(({ operations }, i) => ({ turns: turns[i]!, shortfall: lack(operations, total, what) }));
      }
      const goal = Math.min(total, slowest + Math.ceil(total / countedSteps[what]));
      await this.#cycle(turns, (i) => ({ ms, serial, operations: Math.max(0, goal - totals[i]!.operations) }));
    }
  }

  async untilStable(warmUp: readonly (readonly Series[])[]): Promise<Series[]> {
    const { turnMs, cutOff, turnsMin, turnsMax, turnsForOperationsMax } = this.#plan;
    const turns = this.#contenders.map((): TurnResult[] => []);
    const round = new Map(this.#contenders.map(({ name }, i) => [name, { turns: turns[i]! }]));
    const lacks = (): (string | undefined)[] =>
      this.#contenders.map(({ operationsMin = 0 }, i) => lack(totalOf(turns[i]!).operations, operationsMin, 'calls'));
    const needsMore = (done: number): boolean =>
      done < turnsMin ||
      (done < turnsMax && !isStable(round)) ||
      (done < turnsForOperationsMax && lacks().some(Boolean));
    for (let done = 0; needsMore(done); done++) await this.#cycle(turns, () => ({ ms: turnMs, cutOff }));
    return lacks().map((shortfall, i) => ({
      turns: turns[i]!,
      shortfall: warmUp.map((part) => part[i]!.shortfall).find(Boolean) ?? shortfall,
    }));
  }

  /** Adds one turn for each system. */
  async #cycle(turns: readonly TurnResult[][], limitOf: (index: number) => TurnLimit): Promise<void> {
    const results = await this.#each(limitOf(0).ms, (contender, i) => contender.run(limitOf(i)));
    results.forEach((result, i) => turns[i]!.push(result));
  }

  async #each<T>(expectedMs: number, act: (contender: Contender<Figures>, index: number) => Promise<T>): Promise<T[]> {
    const results: T[] = [];
    for (const [i, contender] of this.#contenders.entries()) {
      this.#signal.throwIfAborted();
      const inTime = (): Promise<T> => within(expectedMs + overtimeMsMax, act(contender, i));
      results.push(await naming(contender.name, this.#suspension.only(contender.processes, expectedMs, inTime)));
    }
    return results;
  }
}

/** Adds the name of a system to the error of its work. */
export function naming<T>(system: string, work: Promise<T>): Promise<T> {
  return work.catch((error: unknown) => {
    throw new Error(`${system}: ${(error as Error).message}`, { cause: error });
  });
}

function lack(reached: number, needed: number, what: string): string | undefined {
  const [done, all] = [reached, needed].map((n) => n.toLocaleString('en-US'));
  return reached < needed ? `only ${done} of ${all} ${what} in the time allowed` : undefined;
}

function within<T>(ms: number, work: Promise<T>): Promise<T> {
  return new Promise((resolve, reject) => {
    const timer = setTimeout(() => reject(new Error(`a turn did not finish within ${ms} ms`)), ms);
    work.then(resolve, reject).finally(() => clearTimeout(timer));
  });
}
