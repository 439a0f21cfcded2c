import type { Build } from './builds.js';
import type { Rounds } from './caller-process.js';
import type { Case } from './cases.js';
import { quantile } from './quantile.js';
import { withSubject, type Setup, type Subject } from './subject.js';

/** What one call needs. */
export interface Counts {
  /** With one caller, so they happen in sequence. */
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

/** With one caller, each call is a turn. Longer turns would include more timers on a slow disk. */
const loneTurns = 40;

/**
 * Checkpoints, renewals and other timers add to some turns, and to more of them on a slow machine. They never subtract.
 * So a low quantile is the cost of the calls themselves. The minimum could be a turn whose work spilled into the next.
 */
const undisturbed = (turns: readonly number[]): number => quantile(turns, 1 / 8);

async function countHeap(subject: Subject, { countedTurns, turnCalls }: Case, callers: number): Promise<number> {
  await subject.count('heapBytes');
  const perCall: number[] = [];
  let before = await subject.read('heapBytes');
  while (perCall.length < countedTurns) {
    await subject.run(turnCalls, callers);
    const after = await subject.read('heapBytes');
    perCall.push((after - before) / turnCalls);
    before = after;
  }
  return undisturbed(perCall);
}

async function countRounds(subject: Subject): Promise<Rounds> {
  const turns: Rounds[] = [];
  let before = await subject.rounds();
  while (turns.length < loneTurns) {
    await subject.run(1, 1);
    const after = await subject.rounds();
    turns.push({ commits: after.commits - before.commits, reads: after.reads - before.reads });
    before = after;
  }
  return {
    commits: undisturbed(turns.map(({ commits }) => commits)),
    reads: undisturbed(turns.map(({ reads }) => reads)),
  };
}

async function countPromises(subject: Subject): Promise<number> {
  await subject.count('promises');
  const perTurn = async (calls: number): Promise<number> => {
    const turns: number[] = [];
    let before = await subject.read('promises');
    while (turns.length < loneTurns) {
      await subject.run(calls, 1);
      const after = await subject.read('promises');
      turns.push(after - before);
      before = after;
    }
    return undisturbed(turns);
  };
  // An empty turn has the promises of the suite's own messages.
  return (await perTurn(1)) - (await perTurn(0));
}

/** Counts a case in new processes. */
export function countCase(setup: Setup, build: Build, each: Case): Promise<Counts> {
  const { turnCalls, warmTurns, countedTurns } = each;
  return withSubject(setup, build, each, countingFlags, async (subject) => {
    const writtenAtStart = await subject.writtenBytes();
    for (let turn = 0; turn < warmTurns; turn++) await subject.run(turnCalls, setup.callers);
    const heapBytes = await countHeap(subject, each, setup.callers);
    const writtenByMany = await subject.writtenBytes();
    const rounds = await countRounds(subject);
    // Promises come last, because their hook discards optimized code.
    const promises = await countPromises(subject);
    const writtenAlone = (await subject.writtenBytes()) - writtenByMany;
    await subject.closePeer();
    const written = (await subject.writtenBytes()) - writtenAtStart - writtenAlone;
    return { ...rounds, promises, heapBytes, writtenBytes: written / ((warmTurns + countedTurns) * turnCalls) };
  });
}
