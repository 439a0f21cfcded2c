import { startWorkers, Worker } from '../load/worker.js';
import type { Build } from './builds.js';
import type { Order, Rounds } from './caller-process.js';
import type { Case, Place } from './cases.js';
import type { DataDirs } from './data-dirs.js';
import type { ProcessOptions } from './open-build.js';
import type { Counter, Reading } from './process-meter.js';

/** What all measurements of a run share. */
export interface Setup {
  readonly dirs: DataDirs;
  /** How many call at the same time, except where one caller is counted. */
  readonly callers: number;
  readonly signal: AbortSignal;
}

const callerProgram = new URL('./caller-process.js', import.meta.url);

const tell = <T>(worker: Worker, order: Order): Promise<T> => worker.ask<T>(order);

/** One case on one build: the process with the peer, and for a worker's calls a second process. */
export class Subject {
  readonly #processes: readonly Worker[];
  readonly #signal: AbortSignal;

  /** @param processes the first has the peer, and the last makes the calls */
  constructor(processes: readonly Worker[], signal: AbortSignal) {
    this.#processes = processes;
    this.#signal = signal;
  }

  run(calls: number, callers: number): Promise<void> {
    this.#signal.throwIfAborted();
    return tell(this.#processes.at(-1)!, { type: 'run', calls, callers });
  }

  async count(counter: Counter): Promise<void> {
    await Promise.all(this.#processes.map((worker) => tell(worker, { type: 'count', counter })));
  }

  /** The sum of all processes. */
  async read(what: keyof Reading): Promise<number> {
    let sum = 0;
    // The host is read last, so that it has received what the worker sent after its last call.
    for (const worker of this.#processes.toReversed()) sum += (await tell<Reading>(worker, { type: 'read' }))[what];
    return sum;
  }

  rounds(): Promise<Rounds> {
    return tell(this.#processes[0]!, { type: 'rounds' });
  }

  /** NaN where the system does not report it. */
  async writtenBytes(): Promise<number> {
    return (await tell<number | null>(this.#processes[0]!, { type: 'written' })) ?? NaN;
  }

  /** Closes the peer, which writes its last checkpoint. The processes can still be read. */
  async closePeer(): Promise<void> {
    for (const worker of this.#processes.toReversed()) await tell(worker, { type: 'close' });
  }
}

/**
 * Starts new processes on a filled store, calls `use`, and ends them.
 *
 * @param execArgv for Node
 */
export function withSubject<T>(
  { dirs, signal }: Setup,
  build: Build,
  each: Case,
  execArgv: readonly string[],
  use: (subject: Subject) => Promise<T>,
): Promise<T> {
  const { keys, valueBytes, memoryBytes, isLarge } = each;
  return dirs.withCopy(build, each, { type: 'fill-peer', isLarge }, async (dataDir) => {
    const given: ProcessOptions = { keys, valueBytes, memoryBytes, dist: build.dist, dataDir };
    const places: readonly Place[] = each.place === 'worker' ? ['host', 'worker'] : [each.place];
    const processes = places.map(
      (place) => new Worker(`the ${place} of ${build.name}`, callerProgram, given, execArgv),
    );
    await startWorkers(processes);
    try {
      for (const [i, place] of places.entries()) await tell(processes[i]!, { type: 'open', place });
      await tell(processes.at(-1)!, { type: 'prepare', call: each.call });
      return await use(new Subject(processes, signal));
    } finally {
      for (const worker of processes.toReversed()) await worker.close();
    }
  });
}
