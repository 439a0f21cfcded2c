import { digested } from '../load/digested.js';
import { median } from '../row.js';
import type { Build } from './builds.js';
import { fullBudgetBytes, type Case, type StoreSize } from './cases.js';
import { runAndKill } from './data-dirs.js';
import { withSubject, type Setup, type Subject } from './subject.js';

/** The measured build first, then the one that it is compared with. */
export type Pair<T> = readonly [T, T];

/** The CPU time of a call in two builds. */
export interface CpuRatio {
  /** The means of all runs. */
  readonly us: Pair<number>;
  /** The median of the runs' ratios. */
  readonly ratio: number;
  /** The ratio of each run, in order. */
  readonly runs: readonly number[];
}

/** An idle store starts its last checkpoint after about four seconds. */
const idleSeconds = 5;
/** The counts settle once the hot functions are optimized, but the compiler works on for this many warm-ups. */
const timedWarmUps = 4;
/** What a put adds to the size at which a checkpoint starts, besides its value. */
const putOverheadBytes = 200;
/** With 100,000 keys, more puts would start a checkpoint whatever their size. */
const loggedPutsMax = 140_000;

/** @param runs the CPU time per call of each run */
function ratioOf(runs: readonly Pair<number>[]): CpuRatio {
  const mean = (side: 0 | 1): number => runs.reduce((sum, run) => sum + run[side], 0) / runs.length;
  const ratios = runs.map(([own, other]) => own / other);
  return { us: [mean(0), mean(1)], ratio: median(ratios), runs: ratios };
}

/** The order is A B B A, so that a steady drift of the machine's speed favors neither. */
const inTurn = <T>(pair: Pair<T>, turn: number): Pair<T> => (turn % 2 === 0 ? pair : [pair[1], pair[0]]);

/**
 * Takes the total of all turns, and not their median, because checkpoints and garbage collections fall into few turns.
 * The total also has what a process does in the background during the other's turn.
 */
async function timeTurns({ callers, signal }: Setup, subjects: Pair<Subject>, each: Case): Promise<Pair<number>> {
  const spent = (): Promise<[number, number]> => Promise.all([subjects[0].read('cpuUs'), subjects[1].read('cpuUs')]);
  const alternate = async (turns: number): Promise<Pair<number>> => {
    for (let turn = 0; turn < turns; turn++) {
      for (const subject of inTurn(subjects, turn)) await subject.run(each.turnCalls, callers);
    }
    // Writes to a large store leave a checkpoint and LevelDB's compactions behind, which belong to their cost.
    if (each.isLarge && each.call !== 'get' && each.call !== 'range') await digested(spent, signal, idleSeconds);
    return spent();
  };
  const before = await alternate(each.isLarge ? each.warmTurns : timedWarmUps * each.warmTurns);
  const after = await alternate(each.timedTurns);
  const calls = each.timedTurns * each.turnCalls;
  return [(after[0] - before[0]) / calls, (after[1] - before[1]) / calls];
}

/** Each run has new processes, because V8 does not optimize the same code equally well each time. */
export async function timeCase(setup: Setup, builds: Pair<Build>, each: Case, repeat: number): Promise<CpuRatio> {
  const runs: Pair<number>[] = [];
  for (let run = 0; run < repeat; run++) {
    const [first, second] = inTurn(builds, run);
    const times = await withSubject(setup, first, each, [], (one) =>
      withSubject(setup, second, each, [], (other) => timeTurns(setup, [one, other], each)),
    );
    runs.push(inTurn(times, run));
  }
  return ratioOf(runs);
}

/** The puts of a log that is just short of a checkpoint, which starts at an eighth of the budget. */
export function loggedPuts({ memoryBytes, valueBytes }: StoreSize): number {
  const checkpointBytes = Math.min(memoryBytes, fullBudgetBytes) / 8;
  return Math.min(loggedPutsMax, Math.floor((0.95 * checkpointBytes) / (valueBytes + putOverheadBytes)));
}

/** Times `openStore` after a kill. Each build replays its own log in a new process, so its code is cold. */
export async function timeReopening(
  { dirs, signal }: Setup,
  builds: Pair<Build>,
  size: StoreSize,
  puts: number,
  repeat: number,
): Promise<CpuRatio> {
  const reopen = (build: Build): Promise<number> =>
    dirs.withCopy(build, size, { type: 'write-log', puts }, (dir) => runAndKill(build, size, dir, { type: 'reopen' }));
  const runs: Pair<number>[] = [];
  for (let run = 0; run < repeat; run++) {
    signal.throwIfAborted();
    const [first, second] = inTurn(builds, run);
    runs.push(inTurn([await reopen(first), await reopen(second)], run));
  }
  return ratioOf(runs);
}
