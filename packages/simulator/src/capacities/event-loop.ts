import type { Clock, TurnScheduler } from '@coterie/raft';
import type { ProcessTime, VirtualTime } from '@coterie/raft/testing';

/** Only orders the phases of an iteration. No I/O completes within it. */
const phaseMs = 0.0037;

type Task = () => void;

/**
 * One process's event loop. Its iterations take no time until it is blocked. From then on it has Node's phases: timers,
 * I/O, and what was deferred before the third phase began.
 */
export class EventLoop implements TurnScheduler {
  readonly clock: Clock;
  readonly #process: ProcessTime;
  #waiting: { readonly io: Task[]; readonly deferred: Task[] } | undefined;

  constructor(readonly time: VirtualTime) {
    this.#process = time.process(() => false);
    this.clock = this.#process.clock;
  }

  /** Handles an arrival or a completion. */
  io(task: Task): void {
    if (this.#waiting === undefined) task();
    else this.#waiting.io.push(task);
  }

  defer(task: Task): void {
    if (this.#waiting === undefined) this.time.schedule(0, task);
    else this.#waiting.deferred.push(task);
  }

  /** From now on, synchronous work takes this long between two iterations. */
  block(sliceMs: number): void {
    const { io, deferred } = (this.#waiting ??= { io: [], deferred: [] });
    const run = (tasks: Task[]): void => {
      for (const task of tasks.splice(0)) this.time.schedule(0, task);
    };
    const phases: Task[] = [
      () => this.#process.resume(),
      () => run(io),
      () => run(deferred),
      () => this.block(sliceMs),
    ];
    this.#process.pause('leap');
    for (const [at, phase] of phases.entries()) this.time.schedule(sliceMs + at * phaseMs, phase);
  }
}
