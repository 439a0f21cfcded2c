import type { TurnScheduler } from '@coterie/raft';

/** A task that yields the cost of each step, in units of about a microsecond. */
export type Steps = Generator<number, void>;

/**
 * Runs long tasks in slices, and yields to the event loop in between.
 *
 * It counts units instead of reading a clock, because it runs partly within apply and simulated runs must replay. Tasks
 * run round-robin, so a long one does not delay a short one.
 */
export class SlicedWork {
  readonly #scheduler: TurnScheduler;
  readonly #turnUnits: number;
  readonly #pause: () => void;
  #tasks: Steps[] = [];
  #running = false;
  #deferred = false;

  /**
   * @param turnUnits the units of one slice; including the consumers' work, it takes well below 5 ms
   * @param pause called at the end of each slice, before yielding
   */
  constructor(scheduler: TurnScheduler, turnUnits: number, pause: () => void) {
    this.#scheduler = scheduler;
    this.#turnUnits = turnUnits;
    this.#pause = pause;
  }

  /** Starts a task synchronously, unless other work is in progress. */
  add(task: Steps): void {
    this.#tasks.push(task);
    if (!this.#running && !this.#deferred) this.#turn();
  }

  #turn(): void {
    this.#running = true;
    try {
      // Tasks get equal shares. What a short task leaves is divided among the others.
      for (let left = this.#turnUnits; left > 0 && this.#tasks.length > 0;) {
        const tasks = this.#tasks;
        this.#tasks = [];
        const share = left / tasks.length;
        for (const task of tasks) {
          const used = run(task, share, this.#tasks);
          left -= used;
        }
      }
      this.#pause();
    } finally {
      this.#running = false;
    }
    if (this.#tasks.length === 0 || this.#deferred) return;
    this.#deferred = true;
    this.#scheduler.defer(() => {
      this.#deferred = false;
      this.#turn();
    });
  }
}

/** @param unfinished receives the task if it has more steps */
function run(task: Steps, units: number, unfinished: Steps[]): number {
  let used = 0;
  while (used < units) {
    const step = task.next();
    if (step.done === true) return used + 1;
    used += step.value;
  }
  unfinished.push(task);
  return used;
}
