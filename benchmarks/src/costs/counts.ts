import type { Build } from './builds.js';
import type { Case } from './cases.js';
import { quantile } from './quantile.js';
import { withSubject, type Setup, type Subject } from './subject.js';

/** What one call needs. */
export interface Counts {
  /** With one caller, so they follow each other. */
  readonly commits: number;
  /** Linearizable reads, with one caller. */
  readonly reads: number;
  /** With one caller. They include the caller's own `await`. */
  readonly promises: number;
  /** With many callers. */
  readonly heapBytes: number;
  /** With many callers: the log, the history and the checkpoints. */
  readonly writtenBytes: number;
}

/** Optimized code allocates less, so the moment of optimization must depend on the calls alone. */
const countingFlags = [
  // Otherwise a background thread compiles, and finishes later on a busy machine.
  '--no-concurrent-recompilation',
  // Otherwise V8 discards code that has not run for some garbage collections.
  '--no-flush-bytecode',
  // The default depends on the machine's memory.
  '--max-semi-space-size=16',
];

const loneTurns = 9;
/** Few enough that most turns see no periodic work, even if each commit waits for a slow disk. */
const loneTurnCalls = 20;

/**
 * Checkpoints, renewals and other timers add to some turns, and to more of them on a slow machine. They never subtract.
 * So a low quantile is the cost of the calls themselves. The minimum could be a turn whose work spilled into the next.
 */
const undisturbed = (turns: readonly number[]): number => quantile(turns, 0.25);

async function countHeap(subject: Subject, { turns, turnCalls }: Case, callers: number): Promise<number> {
  await subject.count('heapBytes');
  const perCall: number[] = [];
  let before = await subject.read('heapBytes');
  while (perCall.length < turns) {
    await subject.run(turnCalls, callers);
    const after = await subject.read('heapBytes');
    perCall.push((after - before) / turnCalls);
    before = after;
  }
  return undisturbed(perCall);
}

async function countAlone(subject: Subject): Promise<Pick<Counts, 'commits' | 'reads' | 'promises'>> {
  await subject.count('promises');
  const promisesOf = async (calls: number): Promise<number> => {
    const before = await subject.read('promises');
    await subject.run(calls, 1);
    return (await subject.read('promises')) - before;
  };
  const turns: Record<'commits' | 'reads' | 'promises', number>[] = [];
  const ofEmptyTurns: number[] = [];
  while (turns.length < loneTurns) {
    // Reading the metrics creates promises, so it stays outside their count.
    const before = await subject.rounds();
    const promises = await promisesOf(loneTurnCalls);
    const after = await subject.rounds();
    ofEmptyTurns.push(await promisesOf(0));
    turns.push({ promises, commits: after.commits - before.commits, reads: after.reads - before.reads });
  }
  const perCall = (count: keyof (typeof turns)[number]): number =>
    undisturbed(turns.map((turn) => turn[count])) / loneTurnCalls;
  const promises = perCall('promises') - undisturbed(ofEmptyTurns) / loneTurnCalls;
  return { commits: perCall('commits'), reads: perCall('reads'), promises };
}

/** Counts a case in new processes. */
export function countCase(setup: Setup, build: Build, each: Case): Promise<Counts> {
  const { turnCalls, warmTurns, turns } = each;
  return withSubject(setup, build, each, countingFlags, async (subject) => {
    const writtenAtStart = await subject.writtenBytes();
    for (let turn = 0; turn < warmTurns; turn++) await subject.run(turnCalls, setup.callers);
    const heapBytes = await countHeap(subject, each, setup.callers);
    const writtenByMany = await subject.writtenBytes();
    // Promises come last, because their hook discards optimized code.
    const alone = await countAlone(subject);
    const writtenAlone = (await subject.writtenBytes()) - writtenByMany;
    await subject.closePeer();
    const written = (await subject.writtenBytes()) - writtenAtStart - writtenAlone;
    return { ...alone, heapBytes, writtenBytes: written / ((warmTurns + turns) * turnCalls) };
  });
}
